package integration_test

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/network/access"
	"github.com/spacegrid/spacegrid/internal/network/wire"
	"github.com/spacegrid/spacegrid/internal/proof/accesstest"
	"github.com/spacegrid/spacegrid/internal/service/dispatch"
)

// TestRightsInASecuredGrid: calling takes call:UNIT, getting calls run:UNIT, the load monitor, and stopping a
// worker operate. Users have separate request ids, and an id means the same on a worker and on a member.
func TestRightsInASecuredGrid(t *testing.T) {
	ctx, s := t.Context(), &shop{}
	m, ca := accesstest.Open(t, grid.Config{Name: "m1", Listen: "127.0.0.1:0", Gossip: "127.0.0.1:0"})
	mustGet(0, s.unit("m1").Deploy(ctx, m))
	login := func(user, rules string) *grid.Grid {
		g := mustGet(grid.DialWith(ctx, grid.Login{CAFile: ca, Token: accesstest.Add(t, m, user, rules)}.Dial, m.Node().Addr()))
		t.Cleanup(func() { g.Close() })
		return g
	}
	ann, bob, watcher := login("ann", "call:shop"), login("bob", "call:shop"), login("watcher", "monitor call:other")
	denied := func(_ any, err error) {
		t.Helper()
		if !errors.Is(err, grid.ErrDenied) {
			t.Errorf("%v, want a denial", err)
		}
	}
	denied(once.Call(ctx, watcher, ask{}))
	denied(ann.Host().Dispatcher().Loads(ctx))
	denied(nil, watcher.Host().Dispatcher().StopWorker(ctx, "w"))
	expect(t, "ann's order", mustGet(once.CallOnce(ctx, ann, "1", ask{Do: "sell"})), "m1 sold 1")
	expect(t, "bob's order with the same id", mustGet(once.CallOnce(ctx, bob, "1", ask{Do: "sell"})), "m1 sold 2")

	for _, w := range [][2]string{{"other", "run:other"}, {"none", ""}, {"w", "run:shop"}} {
		g := login(w[0], "own:sales call:shop "+w[1])
		g.Host().Dispatcher().Identify(dispatch.Identity{Name: w[0]})
		mustGet(0, s.unit(w[0]).DeployWorkers(ctx, g))
	}
	for end := time.Now().Add(time.Minute); instance(t, watcher, "w").State == "" && time.Now().Before(end); {
		time.Sleep(5 * time.Millisecond)
	}
	for range 3 {
		expect(t, "ann's order again", mustGet(once.CallOnce(ctx, ann, "1", ask{Do: "sell"})), "w sold 1")
	}
	expect(t, "instances", len(load(t, watcher).Instances), "2")
	accesstest.Revoke(t, m, "w", "run:shop")
	expect(t, "after the worker has lost its right", mustGet(once.Call(ctx, ann, ask{})), "m1")
}

// TestSweepOfServices: every kind of request is served to the users who have its right, and refused to all
// others. Only a user who may run some unit can attach as a worker.
func TestSweepOfServices(t *testing.T) {
	const callDispatch = 17
	ctx, tally := t.Context(), accesstest.Tally(t)
	g, ca := accesstest.Open(t, grid.Config{Listen: "127.0.0.1:0", Gossip: "127.0.0.1:0"})
	for _, role := range accesstest.Roles() {
		var conn *wire.Conn
		role.Enter(t, g, func(token string) {
			dial := grid.Login{Token: token, CAFile: ca}.Dial
			conn = mustGet(wire.Connect(ctx, dial, g.Node().Addr(), wire.PurposeRequests, 0))
			worker := mustGet(wire.Open(ctx, dial, g.Node().Addr(), wire.PurposeWorker))
			defer worker.Close()
			_, err := worker.Read(make([]byte, 1))
			tally(&role, "attach", role.Name == "disabled" || role.May(access.Grant, 0), err == nil)
		})
		if conn == nil {
			continue
		}
		for kind := range byte(32) {
			request := dispatch.SampleRequest(kind, accesstest.Unit)
			reply := mustGet(conn.Call(ctx, callDispatch, request))
			tally(&role, fmt.Sprint("request ", kind), role.May(dispatch.Rights[kind], 0), dispatch.Served(reply))
			reply = mustGet(conn.Call(ctx, callDispatch, dispatch.Traced(request)))
			tally(&role, fmt.Sprint("traced request ", kind), role.May(dispatch.Rights[kind], 0), dispatch.Served(reply))
		}
		conn.Close()
	}
}
