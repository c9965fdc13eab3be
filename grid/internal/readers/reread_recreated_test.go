package readers

import (
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/connect/source"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/encoding/order"
)

// An entry that was deleted and written again takes nothing from its old row, and gets the defaults of the new one even if a
// late patch has given it the old ones.
func TestRecreatedEntryGetsItsNewRow(t *testing.T) {
	value := func(text string) []byte {
		b, err := msgp.FromJSON(nil, []byte(text))
		if err != nil {
			t.Fatal(err)
		}
		return b
	}
	def, key, history := &space.Definition{Source: space.Source{Number: 1}}, []byte("k"), space.History{1}
	w := &waitingKeys{source: &def.Source, policy: &rereadPolicy{awaited: []string{"serial"}}, at: []space.Position{{History: history, Seq: 3}}}
	w.forget()
	byClient := []byte{32, 1, 2} // the numbered field of a write for reader 1
	recreated := order.Mark{Place: order.Place{Write: 2, Deleted: 1}}
	w.note(0, &space.Change{Seq: 1, Op: space.Written, Key: key, Value: value(`{}`), Extra: byClient})
	w.note(0, &space.Change{Seq: 2, Op: space.Updated, Key: key, Value: value(`{}`), Before: value(`{}`), Extra: recreated.AppendField(byClient)})
	patched := func(entry, row string, version, watermark space.Seq) bool {
		v, _ := w.judge(def, &space.Entry{Key: key, Value: value(entry), Version: version}, &source.Reread{
			Watermarks: map[space.PartitionID]space.Position{0: {History: history, Seq: watermark}},
			Rows:       map[string]source.Row{"k": {Key: key, Value: value(row)}},
		}, time.Now())
		return v != nil
	}
	if patched(`{}`, `{"serial":32}`, 2, 1) {
		t.Error("the entry takes the default of its old row")
	}
	if !patched(`{"serial":32}`, `{"serial":60}`, 3, 3) {
		t.Error("the entry keeps the default of its old row")
	}
}
