package web

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/internal/proof/accesstest"
	"github.com/spacegrid/spacegrid/processingunit"
)

type mailJob struct {
	ID string `grid:"id,key"`
}

// expect sends a request, and checks the status and some parts of the answer.
func (d securedServer) expect(token, method, path, body string, status int, parts ...string) string {
	d.Helper()
	w := d.send(token, method, "http://localhost"+path, body)
	for _, part := range append(parts, "") {
		if w.Code != status || !strings.Contains(w.Body.String(), part) {
			d.Fatalf("%s %s: %d %.3000s, want %d with %s", method, path, w.Code, w.Body, status, part)
		}
	}
	return w.Body.String()
}

// Jobs and schedules can be managed over HTTP, by users who have the rights on the spaces involved.
func TestJobRoutes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, _ := accesstest.Open(t, grid.Config{})
		u := processingunit.New("shop")
		mails := processingunit.Space[mailJob](u, "mails")
		processingunit.Claim(u, mails, func(ctx context.Context, j *processingunit.Job[mailJob]) error {
			if j.Value.ID == "later" {
				return j.Snooze(ctx, time.Hour)
			}
			return errors.New("no mail server")
		}, processingunit.WorkOptions{Attempts: 1})
		processingunit.Every(u, "nightly", "@daily", func(context.Context, *processingunit.Job[processingunit.Tick]) error { return nil }, processingunit.WorkOptions{})
		accesstest.Must(t, u.Deploy(t.Context(), g))
		d := openSecuredServer(t, g)
		app, half, operator := accesstest.Add(t, g, "app", "write:mails*"), accesstest.Add(t, g, "half", "write:mails"), accesstest.Add(t, g, "op", "operate")
		d.expect(app, "POST", "/v1/spaces/mails/entries", `[{"id":"a"},{"id":"b"},{"id":"later"}]`, http.StatusOK)
		time.Sleep(time.Second)

		const jobs = "/v1/spaces/mails/jobs"
		d.expect(app, "GET", jobs, "", http.StatusOK, `"dead":2`, `"waiting":1`, `"error":"no mail server"`, `"value":{"id":"later"}`)
		d.expect(half, "GET", jobs, "", http.StatusForbidden)
		d.expect(half, "GET", jobs+"?state=waiting", "", http.StatusOK, `"later"`)
		d.expect(half, "POST", jobs+"/retry", `{"all":true}`, http.StatusForbidden)
		d.expect(operator, "GET", jobs, "", http.StatusForbidden)
		d.expect(operator, "GET", "/v1/spaces/mails/hot-keys", "", http.StatusForbidden)
		d.expect(app, "GET", "/v1/spaces/mails/hot-keys", "", http.StatusOK, `"key":"later"`)
		d.expect(operator, "GET", "/metrics", "", http.StatusOK, `spacegrid_jobs{queue="mails",state="dead"} 2`, `spacegrid_alarm{name="jobs-dead"} 1`,
			`spacegrid_schedule_next_run_time_seconds{name="nightly",unit="shop"}`)
		d.expect(operator, "GET", "/v1/units?all=true", "", http.StatusOK, `"units":["shop"]`)

		d.expect(app, "GET", jobs+"?state=lost", "", http.StatusBadRequest, "waiting")
		d.expect(app, "POST", jobs+"/cancel", `{"all":true}`, http.StatusBadRequest)
		d.expect(app, "POST", jobs+"/reschedule", `{"key":"later"}`, http.StatusBadRequest)
		d.expect(app, "POST", jobs+"/reschedule", `{"key":"later","at":"2000-03-01T00:00:00Z"}`, http.StatusOK)
		d.expect(app, "GET", jobs+"?key=later", "", http.StatusOK, `"due":"2000-03-01T00:00:00Z"`)
		d.expect(app, "POST", jobs+"/cancel", `{"key":"later"}`, http.StatusOK)
		d.expect(app, "POST", jobs+"/cancel", `{"key":"a"}`, http.StatusNotFound)
		d.expect(app, "POST", jobs+"/cancel", `{"key":"a","dead":true}`, http.StatusOK)
		d.expect(app, "POST", jobs+"/retry", `{"all":true}`, http.StatusOK, `{"done":1,"left":0}`)

		d.expect(app, "POST", "/v1/schedules/shop/nightly/run", "", http.StatusForbidden)
		d.expect(operator, "POST", "/v1/schedules/shop/nightly/run", "", http.StatusAccepted)
		time.Sleep(2 * time.Second)
		d.expect(operator, "GET", "/v1/overview", "", http.StatusOK, `"last_run"`)
		u.Drain()
		d.expect(operator, "DELETE", "/v1/schedules/shop/nightly", "", http.StatusNoContent)
		d.expect(operator, "DELETE", "/v1/schedules/shop/nightly", "", http.StatusNotFound)
	})
}

// Calls from code in a member are counted once, and requests of a port are not counted as such calls.
// Each space counts both, and a handler's operations too.
func TestEmbeddedCallsAreCounted(t *testing.T) {
	for _, members := range []int{1, 3} {
		gridtest.Run(t, members, func(t *testing.T, c *gridtest.Cluster) {
			touch := processingunit.Method[mailJob, bool]{Unit: "shop", Name: "touch"}
			c.Deploy(func() *processingunit.Unit {
				u := processingunit.New("shop")
				mails := processingunit.Space[mailJob](u, "mails")
				touch.Handle(u, func(_ context.Context, tx *grid.Tx, m mailJob) (bool, error) { return true, mails.In(tx).Write(m) })
				return u
			})
			ctx, g := t.Context(), c.Member(0)
			mails, err := grid.OpenSpace[mailJob](ctx, g, "mails")
			accesstest.Must(t, err)
			d := openSecuredServer(t, g)
			for range 3 {
				d.expect("", "GET", "/v1/overview", "", http.StatusOK)
				time.Sleep(2 * time.Second)
			}
			for range 5 {
				_, written := mails.Write(ctx, mailJob{"hot"})
				_, read := mails.Read(ctx, "hot")
				_, called := touch.Call(ctx, g, mailJob{"hot"})
				accesstest.Must(t, errors.Join(written, read, called))
			}
			d.expect("", "PUT", "/v1/spaces/mails/entries/cold", `{}`, http.StatusNoContent)
			d.expect("", "GET", "/metrics", "", http.StatusOK, `spacegrid_ops_total{door="embedded",op="write",result="ok"} 5`,
				`spacegrid_ops_total{door="embedded",op="read",result="ok"} 5`, `spacegrid_ops_total{door="embedded",op="invoke",result="ok"} 5`)
			d.expect("", "GET", "/v1/spaces/mails/hot-keys", "", http.StatusOK, `{"keys":[{"key":"hot"`, `"cold"`, `"missing":[]`)
			d.expect("", "GET", "/v1/overview", "", http.StatusOK, `"rates":{"reads":2.5,"writes":5.5}`) // 5 and 11 in 2 s
		})
	}
}
