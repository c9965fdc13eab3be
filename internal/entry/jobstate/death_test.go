package jobstate

import (
	"bytes"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
)

// Any client can write the value of a job or a timer, so none makes a reader panic. The notice of a dead job gives back its key,
// its value and its failure.
func FuzzRecords(f *testing.F) {
	now := time.Unix(1e9, 0).UTC()
	for _, fields := range []map[string]any{
		{"id": "a"}, {TimerDueField: now, FailureField: (&Failure{Error: "down", Attempts: 2, Last: now, Retried: true}).Fields()}, {deathField: 1},
	} {
		value, err := msgp.AppendValue(nil, fields)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(value)
	}
	f.Fuzz(func(t *testing.T, value []byte) {
		ReadNotice(value)
		TimerDue(value)
		TimerAttempts(value)
		if _, reserved := msgp.Field(value, deathField); reserved || !msgp.IsCanonical(value) || msgp.KindOf(value) != msgp.Map {
			return
		}
		death := DeathOf([]byte("key"), value, 3, now)
		notice, err := death.Notice(value)
		if err != nil {
			return
		}
		got, rest, ok := ReadNotice(notice)
		if !ok || string(got.Key) != "key" || got.Failure.Attempts != death.Failure.Attempts || !got.Failure.Last.Equal(death.Failure.Last) || !bytes.Equal(rest, Strip(value)) {
			t.Errorf("%+v with %x, want %+v", got, rest, death)
		}
	})
}
