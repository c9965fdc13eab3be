package catalog_test

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/spacegrid/spacegrid/internal/service/catalog"
)

// Handlers whose names differ only in signs get different operations, and no schema replaces one of the port.
func TestNamesDoNotCollide(t *testing.T) {
	c := catalog.Catalog{}
	c.Add("a-b", []catalog.Handler{{Name: "c"}})
	c.Add("a", []catalog.Handler{{Name: "b/c"}, {Name: "b/c", Kind: catalog.Service}})
	o := c.Operations([]string{"ABCCall"})
	first, second := o.Paths["/v1/units/a/b%2Fc"].Post, o.Paths["/v1/units/a-b/c"].Post
	if len(o.Paths) != 2 || first["operationId"] != "callABC" || second["operationId"] != "callABC2" || o.Schemas["ABCCall"] != nil || o.Schemas["ABCCall2"] == nil {
		t.Errorf("%+v", o)
	}
}

// Whatever another process sends as its handlers becomes a document whose references are all defined.
func FuzzOperations(f *testing.F) {
	f.Add(`{"u":[{"name":"h","kind":"method","request":{"root":{"kind":"struct"},"structs":[{"fields":[{"name":"next","type":{"kind":"struct","nullable":true}}]}]}}]}`)
	f.Add(`{"":[{"kind":"newer","request":{"root":{"kind":"struct","struct":-1}},"response":{"root":{"kind":"list"}}}]}`)
	f.Fuzz(func(t *testing.T, text string) {
		var c catalog.Catalog
		if json.Unmarshal([]byte(text), &c) != nil {
			return
		}
		o := c.Operations(nil)
		b, err := json.Marshal(o) //nolint:musttag // only the references in the text matter
		if err != nil {
			t.Fatal(err)
		}
		for _, ref := range strings.Split(string(b), `"$ref":"#/components/schemas/`)[1:] {
			if name, _, _ := strings.Cut(ref, `"`); o.Schemas[name] == nil {
				t.Errorf("%s is not defined", name)
			}
		}
	})
}
