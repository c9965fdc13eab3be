package web_test

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/spacegrid/spacegrid/gateway/web"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/encoding/structure"
	"github.com/spacegrid/spacegrid/internal/entry/structop"
)

func onJobs(t *testing.T, g *grid.Grid, req structure.Request) {
	t.Helper()
	err := g.Transact(t.Context(), func(tx *grid.Tx) error {
		_, err := tx.Do(grid.DefaultSpace, structop.Op([]byte("a/jobs"), req))
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}

// The entry of a structure says what it is, its elements come in pages, and feeds have them if they ask.
func TestStructures(t *testing.T) {
	g := newGrid(t)
	d := open(t, web.Config{Grid: g})
	onJobs(t, g, &structure.Push{Values: [][]byte{[]byte("a"), {0xff}, []byte("c"), []byte("d")}})
	for path, want := range map[string]string{
		"spaces/default/entries/a/jobs":               `{"$structure":"list","length":4}`,
		"spaces/default/page":                         `"kind":"list","value":{"$structure":"list","length":4}`,
		"spaces/default/elements/a/jobs?limit=1":      `{"kind":"list","length":4,"elements":[{"id":"8000000000000001","value":"a"}],"next":1}`,
		"spaces/default/elements?key=a/jobs&offset=1": `{"$bytes":"/w=="}},{"id":"8000000000000003","value":"c"},{"id":"8000000000000004","value":"d"}]}`,
		"changes?wait=0s&elements=1":                  `"key":"a/jobs","kind":"list","element":{"id":"8000000000000001","value":"a"}}`,
	} {
		if r := d.want(200, "GET", "/v1/"+path, ""); !strings.Contains(r.body, want) {
			t.Errorf("%s: %s, want %s", path, r.body, want)
		}
	}
	if got := said(d.changes("wait=0s")); got != "snapshot default/a/jobs, snapshot_end, end wait" {
		t.Errorf("a feed without elements: %s", got)
	}
	d.put("plain", `{"n":1}`)
	d.refused("WRONG_KIND", "GET", "/v1/spaces/default/elements/plain", "")
	d.refused("NOT_FOUND", "GET", "/v1/spaces/default/elements/none", "")
	d.refused("INVALID", "GET", "/v1/spaces/default/elements/a/jobs?limit=1001", "")

	s := d.connect()
	s.send(`{"t":"watch","id":1,"space":"default","from":"now","elements":true,"credit":100,"batch_ms":0}`)
	s.want("watching")
	onJobs(t, g, &structure.TrimList{Start: 2, Stop: -1})
	var frame struct{ Events []json.RawMessage }
	for len(frame.Events) == 0 {
		if err := s.ws.ReadJSON(&frame); err != nil {
			t.Fatal(err)
		}
	}
	if got := string(frame.Events[0]); !strings.Contains(got, `"op":"elements_removed"`) ||
		!strings.Contains(got, `"kind":"list","element":{"id":"8000000000000001","through":"8000000000000002"}`) {
		t.Errorf("the event of a trim is %s", got)
	}
}
