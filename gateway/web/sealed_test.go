package web

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gorilla/websocket"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/proof/accesstest"
	"github.com/spacegrid/spacegrid/internal/proof/sitetest"
)

// servedWhileSealed has the operations that describe or operate the site itself, and neither show nor change entries.
var servedWhileSealed = []string{"health", "metrics", "describe", "inspect", "profile", "sink", "scale", "spaces", "space_describe"}

// sealedBodies has the bodies of the routes that the usual sample does not get to their data. $id is that of a lock.
var sealedBodies = map[string]string{
	"/v1/locks/{name}/renew": `{"id":"$id"}`, "/v1/locks/{name}/unlock": `{"id":"$id"}`, "/v1/rates/{name}": `{"count":1}`,
	"/v1/spaces/{space}/jobs/retry": `{"key":"k"}`, "/v1/spaces/{space}/jobs/cancel": `{"key":"k"}`,
	"/v1/spaces/{space}/jobs/reschedule": `{"key":"k","in":"1s"}`, "/v1/changes": `{}`,
}

// A replaced site refuses every route of the table that is not listed as harmless, also where a view would answer.
func TestASealedSiteRefusesEveryRoute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, _ := accesstest.Open(t, grid.Config{})
		d, token := openSecuredServer(t, g), accesstest.Add(t, g, "root", "admin")
		dead, err := g.CreateSpace(t.Context(), space.Definition{Name: "dead"})
		accesstest.Must(t, err)
		spaces := []space.Definition{
			{Name: "plain", MaxAttempts: 3, DeadLetter: dead.ID}, {Name: "replicated", Mode: space.Replicated}, {Name: "eventual", Mode: space.Eventual},
		}
		for _, def := range spaces {
			_, err := g.CreateSpace(t.Context(), def)
			accesstest.Must(t, err)
			if w := d.send(token, http.MethodPut, "http://localhost/v1/spaces/"+def.Name+"/entries/k", `{"n":1}`); w.Code >= http.StatusBadRequest {
				t.Fatal(w.Body)
			}
		}
		var lock struct {
			ID string `json:"id"`
		}
		accesstest.Must(t, json.Unmarshal(d.send(token, http.MethodPost, "http://localhost/v1/locks/name", "{}").Body.Bytes(), &lock))
		accesstest.Must(t, g.Sync(t.Context())) // a sealed site would not commit the pending write
		sitetest.Replace(t, g)
		for _, rt := range routes() {
			// Schedules and rooms need a deployed unit. For the WebSocket, see TestASealedSiteRefusesWatches.
			if slices.Contains(servedWhileSealed, rt.op) || strings.HasPrefix(rt.path, "/v1/schedules/") || strings.HasPrefix(rt.path, "/v1/rooms") || rt.op == "subscribe" {
				continue
			}
			for _, def := range spaces {
				w := d.try(token, &rt, def.Name, "k")
				if body, ok := sealedBodies[rt.path]; ok {
					path := strings.NewReplacer("{space}", def.Name, "{name}", "name").Replace(rt.path)
					w = d.send(token, rt.method, "http://localhost"+path, strings.ReplaceAll(body, "$id", lock.ID))
				}
				unsupported := def.Mode == space.Eventual && w.Code == http.StatusBadRequest || def.DeadLetter == 0 && strings.HasSuffix(rt.path, "/retry")
				if !unsupported && !strings.Contains(w.Body.String(), "site east is sealed") {
					t.Errorf("%s %s of %s: %d %s", rt.method, rt.path, def.Name, w.Code, w.Body)
				}
			}
		}
	})
}

// A replaced site ends the watches of a WebSocket, and sends no entry to a new one.
func TestASealedSiteRefusesWatches(t *testing.T) {
	g, _ := accesstest.Open(t, grid.Config{})
	d, token := openSecuredServer(t, g), accesstest.Add(t, g, "root", "admin")
	server := httptest.NewServer(d.Server)
	defer server.Close()
	d.send(token, http.MethodPut, "http://localhost/v1/spaces/default/entries/k", `{"old":1}`)
	ws, _, err := (&websocket.Dialer{Subprotocols: []string{subprotocol}}).Dial("ws"+server.URL[4:]+"/v1/ws", nil)
	accesstest.Must(t, err)
	defer ws.Close()
	accesstest.Must(t, ws.SetReadDeadline(time.Now().Add(time.Minute)))
	// until sends a frame, unless that is empty, and returns what arrives up to a frame with a text.
	until := func(frame, text string) (got string) {
		if frame != "" {
			accesstest.Must(t, ws.WriteMessage(websocket.TextMessage, []byte(frame)))
		}
		for !strings.Contains(got, text) {
			_, b, err := ws.ReadMessage()
			if got += string(b); err != nil {
				t.Fatalf("no %q in %s: %v", text, got, err)
			}
		}
		return got
	}
	until(`{"t":"hello","token":"`+token+`"}`, "")
	until(`{"t":"watch","id":1,"space":"default","credit":9}`, `"old"`)
	sitetest.Replace(t, g)
	until("", "site east is sealed")
	if got := until(`{"t":"watch","id":2,"space":"default","credit":9}`, "site east is sealed"); strings.Contains(got, `"old"`) {
		t.Errorf("a new watch has got %s", got)
	}
}
