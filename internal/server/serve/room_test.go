//go:build proof

package serve_test

import (
	"encoding/json"
	"net/http"
	"strings"
	"testing"

	"github.com/spacegrid/spacegrid/internal/admin/autoscale"
	"github.com/spacegrid/spacegrid/internal/sys/ports"
	"github.com/spacegrid/spacegrid/processingunit"
)

// A crowd at a paused room shows in the metrics of the member and the worker, and in the load signal. Refusals by address
// raise an alarm, which a higher limit ends.
func TestACrowdCanBeWatched(t *testing.T) {
	a := must(ports.Free(t.Context(), 6))
	member, worker, app := a[0], a[1], a[2]
	newSale := func() *processingunit.Unit {
		u := processingunit.New("shop")
		processingunit.WaitingRoom(u, "sale", processingunit.RoomOptions{PerAddress: 40, PerMinute: 600})
		u.HTTP("GET /seats", http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
		return u
	}
	memberReady, _ := startUnit(t, newSale(), "m", a[3], "--partitions", "4", "--resp", "-", "--http", member, "--listen", a[4], "--gossip", a[5])
	memberReady()
	fetch("PATCH", member, "/v1/rooms/shop/sale", `{"paused":true}`)
	workerReady, _ := startUnit(t, newSale(), "w", app, "--worker", "--addr", a[4], "--http", worker)
	workerReady()
	shows := func(port string, series ...string) bool {
		metrics := fetch("GET", port, "/metrics", "")
		for _, s := range series {
			if !strings.Contains(metrics, "\nspacegrid_"+s) {
				return false
			}
		}
		return true
	}

	for range 43 {
		fetch("GET", app, "/seats", "")
	}
	const room = `room="sale",unit="shop"}`
	if !shows(worker, `room_answers_total{answer="waiting",`+room+" 40\n", `room_answers_total{answer="too-many-tickets",`+room+" 3\n",
		"worker_limit_calls ", "worker_running_calls 0", "worker_waiting_calls 0", "worker_refused_total 0") || shows(member, "worker_limit_calls") {
		t.Fatal(fetch("GET", worker, "/metrics", ""))
	}
	await(t, func() bool {
		fetch("GET", app, "/seats", "")
		var load autoscale.Load
		_ = json.Unmarshal([]byte(strings.TrimPrefix(fetch("GET", member, "/v1/units/shop/load", ""), "200 ")), &load) // an error leaves it empty
		return load.RoomRate > 0 && load.Completed >= load.RoomRate &&
			shows(member, `alarm{name="room-refusing"} 1`, "room_waiting_visitors{"+room+" 40\n", "room_admitted_total{"+room+" 0\n", "room_allowed_rate{"+room+" 10\n")
	})
	fetch("PATCH", member, "/v1/rooms/shop/sale", `{"paused":false}`)
	await(t, func() bool {
		return strings.HasPrefix(fetch("GET", app, "/seats", ""), "200") && shows(member, "room_waiting_visitors{"+room+" 0\n")
	})
	fetch("PATCH", member, "/v1/rooms/shop/sale", `{"per_address":400}`)
	await(t, func() bool { return shows(member, `alarm{name="room-refusing"} 0`) })
}
