package integration_test

import (
	"errors"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/internal/admin/autoscale"
	"github.com/spacegrid/spacegrid/internal/admin/unitstore"
	"github.com/spacegrid/spacegrid/internal/network/access"
	"github.com/spacegrid/spacegrid/internal/proof/accesstest"
	"github.com/spacegrid/spacegrid/internal/sys/ports"
)

var shopDeclaration = autoscale.Declaration{Unit: "shop", Instances: autoscale.Range{Min: 3, Max: 20}}

// A claim has one holder until its lease ends, and a request is taken once or expires.
func TestClaimsAndRequestsAreExclusive(t *testing.T) {
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		ctx, a, b := t.Context(), c.Dial(), c.Dial()
		first, err := unitstore.Claim(ctx, a, "shop", 5*time.Second)
		accesstest.Must(t, err)
		if _, err := unitstore.Claim(ctx, b, "shop", time.Minute); !errors.Is(err, grid.ErrClaimed) {
			t.Fatalf("a second claim: %v", err)
		}
		accesstest.Must(t, unitstore.PutStatus(ctx, a, &autoscale.Status{Unit: "shop", At: time.Now()}))
		provisionerIs := func(state string) {
			if all, err := unitstore.Units(ctx, c.Member(0)); err != nil || len(all) != 1 || all[0].Provisioner != state {
				t.Errorf("units: %+v, %v; want one that is %s", all, err, state)
			}
		}
		provisionerIs("running")

		accesstest.Must(t, unitstore.PutRequest(ctx, b, "shop", autoscale.Request{ID: "1"}))
		if err := unitstore.PutRequest(ctx, b, "shop", autoscale.Request{ID: "2"}); !errors.Is(err, grid.ErrExists) {
			t.Errorf("a second request: %v", err)
		}
		if r, err := unitstore.TakeRequest(ctx, a, "shop"); err != nil || r.ID != "1" {
			t.Errorf("taken: %+v, %v", r, err)
		}
		accesstest.Must(t, unitstore.PutRequest(ctx, b, "shop", autoscale.Request{ID: "3"}))
		time.Sleep(unitstore.RequestLease + time.Second)
		provisionerIs("away")
		if r, err := unitstore.TakeRequest(ctx, a, "shop"); !unitstore.Absent(err) {
			t.Errorf("an expired request: %+v, %v", r, err)
		}

		_, err = unitstore.Claim(ctx, b, "shop", time.Minute)
		if fenced := first.Extend(ctx, time.Minute); err != nil || !errors.Is(fenced, grid.ErrFenced) {
			t.Errorf("after the lease: %v, and for the first holder %v", err, fenced)
		}
	})
}

// In a secured grid, changing anything takes operate and reading takes monitor. Neither reaches
// another system space.
func TestRightsOfUnitDeclarations(t *testing.T) {
	ctx := t.Context()
	addrs, err := ports.Free(ctx, 1)
	accesstest.Must(t, err)
	member, ca := accesstest.Open(t, grid.Config{Listen: addrs[0]})
	for _, c := range []struct {
		user, rules   string
		reads, writes bool
	}{{"operator", "operate", true, true}, {"watcher", "monitor", true, false}, {"owner", "own:* call:*", false, false}} {
		g, err := grid.DialWith(ctx, grid.Login{Token: accesstest.Add(t, member, c.user, c.rules), CAFile: ca}.Dial, addrs[0])
		accesstest.Must(t, err)
		t.Cleanup(func() { g.Close() })
		applied := unitstore.Apply(ctx, g, shopDeclaration)
		_, scaled := unitstore.Change(ctx, g, "shop", func(d *autoscale.Declaration) { d.Instances.Min++ })
		_, claimed := unitstore.Claim(ctx, g, "shop", time.Minute)
		for what, err := range map[string]error{"apply": applied, "scale": scaled, "claim": claimed, "update": unitstore.PutRequest(ctx, g, "shop", autoscale.Request{})} {
			if (err == nil) != c.writes || err != nil && c.reads && !errors.Is(err, access.ErrDenied) {
				t.Errorf("%s by %s: %v", what, c.user, err)
			}
		}
		if d, err := unitstore.Declaration(ctx, g, "shop"); (err == nil && d.Instances.Min == 4) != c.reads {
			t.Errorf("read by %s: %+v, %v", c.user, d, err)
		}
		if accesstest.Rules(t, c.rules).Allow(access.Need{Right: access.Read, Name: access.AnswerSpace, Some: true}) {
			t.Errorf("%s reads %s", c.user, access.AnswerSpace)
		}
	}
}
