package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/processingunit"
)

// visitor is a browser, which keeps its cookies.
type visitor struct {
	t          *testing.T
	site       http.Handler
	name, code string
	cookies    []*http.Cookie
}

// post compares the status and the refusal of a request with want, and returns the answer.
func (v *visitor) post(path, body, want string) string {
	v.t.Helper()
	r, w := httptest.NewRequestWithContext(v.t.Context(), http.MethodPost, path, strings.NewReader(body)), httptest.NewRecorder()
	r.Header.Set("Content-Type", "application/json")
	r.SetBasicAuth(v.name, v.code)
	for _, c := range v.cookies {
		r.AddCookie(c)
	}
	if v.site.ServeHTTP(w, r); len(w.Result().Cookies()) > 0 {
		v.cookies = w.Result().Cookies()
	}
	var answer map[string]any
	err := json.Unmarshal(w.Body.Bytes(), &answer)
	if refusal, _ := answer["refusal"].(string); err != nil || strings.TrimSpace(fmt.Sprint(w.Code, " ", refusal)) != want {
		v.t.Fatalf("%s at %s: %d %s, want %s", v.name, path, w.Code, w.Body, want)
	}
	return w.Body.String()
}

// One turn in the waiting room holds one seat. The room closes with the last seat, and opens when a dead payment frees one.
func TestASaleOnTheWeb(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		defer func(d time.Duration) { *holdTime = d }(*holdTime)
		*holdTime = time.Hour
		site := newShop(processingunit.Config{}, func(_ context.Context, job *processingunit.Job[order]) error {
			if job.Value.Card == "broken" {
				return errors.New("the bank is down")
			}
			return nil
		})
		c.Deploy(func() *processingunit.Unit { return site })
		ctx, g := t.Context(), c.Member(0)
		_, opened := openShow.Call(ctx, g, show{Show: "gala", Seats: 2})
		_, altered := g.AlterSpace(ctx, "payments", grid.Alteration{MaxAttempts: new(1)})
		if err := errors.Join(opened, altered); err != nil {
			t.Fatal(err)
		}
		visit := func(name, code string) *visitor { return &visitor{t: t, site: site, name: name, code: code} }
		pay := func(held, card string) string { return strings.Replace(held, "{", `{"card":"`+card+`",`, 1) }
		const gala = `{"show":"gala"}`

		visit("eve", "guess").post("/hold", gala, "401 wrong-code")
		ann, bob := visit("ann", "presale"), visit("bob", "presale")
		anns := ann.post("/hold", gala, "200")
		ann.post("/hold", `{"show":"gala","turn":""}`, "422 ticket-spent")
		bobs := bob.post("/hold", gala, "200")
		time.Sleep(5 * time.Second)
		visit("cy", "presale").post("/hold", gala, "410 closed")

		ann.post("/buy", pay(anns, "good"), "200")
		bob.post("/buy", pay(bobs, "broken"), "200")
		time.Sleep(5 * time.Second)
		visit("di", "presale").post("/hold", gala, "200")
		for space, want := range map[string]int64{"tickets": 1, "payments-dead": 1, "tickets.release-timers": 1} {
			if n, err := g.Count(ctx, space, nil); n != want || err != nil {
				t.Errorf("%d entries in %s, want %d: %v", n, space, want, err)
			}
		}
	})
}
