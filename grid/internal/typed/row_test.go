package typed

import (
	"errors"
	"reflect"
	"testing"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/columnrule"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/entry/gocodec"
	"github.com/spacegrid/spacegrid/internal/entry/private"
)

type omittingCart struct {
	ID    int      `grid:"id,key"`
	Items []string `grid:"items,omitempty"`
	Doc   any      `grid:"doc,omitempty"`
	Note  string   `grid:"note,omitempty"` // its column has no default
}

type rememberingCart struct {
	ID       int      `grid:"id,key"`
	Items    []string `grid:"items,omitzero"`
	Original gocodec.Original
}

// rewritten returns the JSON of what is written for a value that was read from stored and changed. With update, the write has
// the stored entry, as Update does.
func rewritten[T any](t *testing.T, def *space.Definition, stored string, update bool, change func(*T)) (string, error) {
	t.Helper()
	c, err := NewCodec(reflect.TypeFor[T]())
	fields, malformed := msgp.FromJSON(nil, []byte(stored))
	if err := errors.Join(err, malformed); err != nil {
		t.Fatal(err)
	}
	v := new(T)
	if err := c.Decode(space.Entry{Kind: space.KindFields, Value: fields}, v); err != nil {
		return "", err
	}
	if change(v); !update {
		fields = nil
	}
	e, err := c.Entry(def, def, v, fields)
	if err != nil {
		return "", err
	}
	text, err := msgp.AppendJSON(nil, e.Value)
	return string(text), err
}

func tableWithDefaults() *space.Definition {
	def := &space.Definition{Name: "carts", Key: "id", Source: space.Source{Number: 1}}
	private.Space.SetColumnRules(&def.Source, columnrule.NewTable(1, []columnrule.Column{
		{Field: "items", Rules: columnrule.Computed}, {Field: "doc", Rules: columnrule.Computed},
	}))
	return def
}

// An update gives a column with a default what its field has, despite omitempty. Another column is cleared.
func TestUpdateWritesWhatOmitemptyLeavesOut(t *testing.T) {
	empty := func(c *omittingCart) { c.Items, c.Doc, c.Note = []string{}, false, "" }
	for _, x := range []struct {
		stored string
		change func(*omittingCart)
		want   string
	}{
		{`{"id":1,"items":["a"],"doc":true,"note":"x"}`, empty, `{"id":1,"doc":false,"items":[]}`},
		{`{"id":1,"items":null,"doc":null}`, empty, `{"id":1,"doc":false,"items":[]}`},
		{`{"id":1,"items":[],"doc":false}`, func(c *omittingCart) { c.Items, c.Doc = nil, nil }, `{"id":1,"doc":null,"items":null}`},
		{`{"id":1,"items":[],"doc":null}`, func(*omittingCart) {}, `{"id":1,"doc":null,"items":[]}`},
		{`{"id":1}`, func(*omittingCart) {}, `{"id":1}`},
	} {
		if got, err := rewritten(t, tableWithDefaults(), x.stored, true, x.change); err != nil || got != x.want {
			t.Errorf("%s becomes %s, want %s: %v", x.stored, got, x.want, err)
		}
	}
}

// A plain write merges with the Original, in any space. A copy asks for the defaults of its cleared fields.
func TestOriginalIsTheBaseOfAWrite(t *testing.T) {
	const stored = `{"id":1,"items":["a",null],"other":5}`
	table, plain := tableWithDefaults(), &space.Definition{Name: "carts", Key: "id"}
	for _, x := range []struct {
		def    *space.Definition
		change func(*rememberingCart)
		want   string
	}{
		{plain, func(*rememberingCart) {}, stored},
		{plain, func(c *rememberingCart) { c.Items = c.Items[:0] }, `{"id":1,"items":[],"other":5}`},
		{table, func(c *rememberingCart) { c.Items = nil }, `{"id":1,"items":null,"other":5}`},
		{table, func(c *rememberingCart) { c.ID, c.Items = 2, nil }, `{"id":2,"other":5}`},
	} {
		if got, err := rewritten(t, x.def, stored, false, x.change); err != nil || got != x.want {
			t.Errorf("got %s, want %s: %v", got, x.want, err)
		}
	}
	if _, err := rewritten(t, table, `{"id":1,"items":{"a":1}}`, false, func(*rememberingCart) {}); !errors.Is(err, space.ErrWrongKind) {
		t.Errorf("a field of the wrong type: %v", err)
	}

	// The sender of a request cannot make a write carry other fields.
	var request rememberingCart
	fields, err := msgp.FromJSON(nil, []byte(stored))
	if err := errors.Join(err, gocodec.Unmarshal(fields, &request)); err != nil || request.Original != (gocodec.Original{}) {
		t.Errorf("a request has the original %#v: %v", request.Original, err)
	}
}
