package web

import (
	"net/http"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/proof/accesstest"
	"github.com/spacegrid/spacegrid/processingunit"
)

// What the console does with a room takes effect, with the rights of its user.
func TestRooms(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, _ := accesstest.Open(t, grid.Config{})
		d, monitor, operator := openSecuredServer(t, g), accesstest.Add(t, g, "watcher", "monitor"), accesstest.Add(t, g, "op", "operate")
		d.expect(monitor, "GET", "/v1/rooms", "", http.StatusOK, `{"rooms":[]}`)
		u := processingunit.New("shop")
		processingunit.WaitingRoom(u, "sale", processingunit.RoomOptions{PerMinute: 60})
		accesstest.Must(t, u.Deploy(t.Context(), g))

		const sale = "/v1/rooms/shop/sale"
		if refusal := d.expect(monitor, "PATCH", sale, `{"paused":true}`, http.StatusForbidden, "operate"); strings.Contains(refusal, "operate:") {
			t.Errorf("the refusal asks for a rule that cannot be granted: %s", refusal)
		}
		d.expect(operator, "PATCH", sale, `{"per_minute":0,"opens":"2100-01-01T00:00:00Z"}`, http.StatusOK, `"per_minute":0`, `"state":"before-start"`, `"overridden":true`)
		d.expect(operator, "PATCH", sale, `{"per_address":900}`, http.StatusOK, `"per_address":900`, `"refused":0`)
		d.expect(operator, "PATCH", sale, `{"defaults":true,"closed":true,"message":"Sold out."}`, http.StatusOK, `"per_minute":60`, `"overridden":false`)
		for _, bad := range []string{`{"stay_seconds":0}`, `{"stay_seconds":1e300}`, `{"active":-1}`, `{"per_address":0}`, `{"message":"x"}`, `{"pause":true}`} {
			d.expect(operator, "PATCH", sale, bad, http.StatusBadRequest)
		}
		d.expect(operator, "PATCH", "/v1/rooms/shop/sales", `{}`, http.StatusNotFound, "room list")
		d.expect(monitor, "GET", "/v1/rooms", "", http.StatusOK, `"state":"closed"`, `"message":"Sold out."`, `"stay_seconds":600`)
	})
}
