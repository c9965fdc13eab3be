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
	"github.com/spacegrid/spacegrid/internal/proof/accesstest"
	"github.com/spacegrid/spacegrid/processingunit"
)

// Without tables, a story has the changes of an entry and the timers and jobs with its key, in the spaces that the user may read.
func TestStoryRoute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, _ := accesstest.Open(t, grid.Config{})
		u := processingunit.New("shop")
		orders, mails := processingunit.Space[mailJob](u, "orders"), processingunit.Space[mailJob](u, "mails")
		place, remind := processingunit.Method[mailJob, bool]{Unit: "shop", Name: "place"}, processingunit.Method[mailJob, bool]{Unit: "shop", Name: "remind"}
		reminders := processingunit.Timer(u, remind)
		place.Handle(u, func(_ context.Context, tx *grid.Tx, o mailJob) (bool, error) {
			return true, errors.Join(orders.In(tx).Write(o), reminders.Set(tx, o.ID, time.Now().Add(time.Minute), o))
		})
		remind.Handle(u, func(_ context.Context, tx *grid.Tx, o mailJob) (bool, error) { return true, mails.In(tx).Write(o) })
		processingunit.Claim(u, mails, func(context.Context, *processingunit.Job[mailJob]) error { return errors.New("no mail server") },
			processingunit.WorkOptions{Attempts: 2})
		accesstest.Must(t, u.Deploy(t.Context(), g))
		d := openSecuredServer(t, g)
		all, some := accesstest.Add(t, g, "all", "operate read:*"), accesstest.Add(t, g, "some", "operate read:orders")
		_, err := place.Call(t.Context(), g, mailJob{ID: "a"})
		accesstest.Must(t, err)

		const story = "/v1/story?space=orders&key=a"
		d.expect(all, "GET", story, "", http.StatusOK, `"state":"in-grid"`, `"what":"written"`, `"what":"timer set"`,
			`"queue":"shop.remind-timers","key":"a","state":"waiting"`, `"same_key":true`, "matched by their keys")
		time.Sleep(3 * time.Minute)
		got := d.expect(all, "GET", story, "", http.StatusOK, `"timer ended"`, `"job added"`, `"job died"`, `"state":"dead"`, "with a shared table")
		if strings.Count(got, `"what":"job failed","space":"mails","key":"a","detail":"no mail server"`) != 1 {
			t.Errorf("the first attempt is not told once: %s", got)
		}
		if got := d.expect(some, "GET", story, "", http.StatusOK, `"what":"written"`); strings.Contains(got, "mail") || strings.Contains(got, "remind") {
			t.Errorf("a user who may read only the orders gets %s", got)
		}
		time.Sleep(time.Hour)
		d.expect(all, "GET", story, "", http.StatusOK, `"events":[]`, `"state":"dead"`, "The changelog begins at")

		d.expect(some, "GET", "/v1/story?space=mails&key=a", "", http.StatusForbidden)
		d.expect(accesstest.Add(t, g, "reader", "read:*"), "GET", story, "", http.StatusForbidden)
		d.expect(all, "GET", "/v1/story?space=none&key=a", "", http.StatusNotFound)
		for _, query := range []string{"", "?space=orders", "?request=", "?space=orders&key=a&request=r"} {
			d.expect(all, "GET", "/v1/story"+query, "", http.StatusBadRequest)
		}
	})
}
