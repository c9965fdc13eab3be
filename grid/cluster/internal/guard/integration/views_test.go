package integration_test

import (
	"errors"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/network/cert"
	"github.com/spacegrid/spacegrid/internal/proof/accesstest"
)

type cart struct {
	ID string `grid:"id,key"`
}

// eventual opens an eventual space as a member, which creates it.
func (c *closed) eventual(member int, name string) *grid.Eventual[cart] {
	e, err := grid.OpenEventual[cart](c.Context(), c.cluster.Member(member), name)
	must(c, err)
	return e
}

// A view takes the right to read the whole space, and ends with it. Writes to an eventual space take
// the right to write, and losing only that keeps the view.
func TestViewsFollowTheRights(t *testing.T) {
	eachFace(t, func(c *closed) {
		all := c.eventual(0, "carts")
		prices, err := grid.OpenView[cart](c.Context(), c.root, "prices", grid.ViewOptions{})
		must(c, err)
		must(c, failure(prices.Space().Write(c.Context(), cart{"a"})))
		must(c, all.Write(c.Context(), cart{"a"}))
		must(c, all.Sync(c.Context()))

		ctx, g := c.user("prefixed", "write:carts:a* read:prices:a*")
		c.is(failure(grid.OpenEventual[cart](ctx, g, "carts")), grid.ErrDenied)
		c.is(failure(grid.OpenView[cart](ctx, g, "prices", grid.ViewOptions{})), grid.ErrDenied)
		c.is(failure(grid.OpenView[cart](ctx, g, "prices", grid.ViewOptions{Where: grid.Where("id = 'a'")})), grid.ErrDenied)

		ctx, g = c.user("reader", "read:carts")
		carts, err := grid.OpenEventual[cart](ctx, g, "carts")
		must(c, err)
		c.is(carts.Write(ctx, cart{"denied"}), grid.ErrDenied)
		c.is(failure(carts.Delete(ctx, "a")), grid.ErrDenied)
		must(c, failure(carts.Read(ctx, "a")))

		ctx, g = c.user("ann", "read:carts write:carts read:prices")
		carts, err = grid.OpenEventual[cart](ctx, g, "carts")
		must(c, err)
		view, err := grid.OpenView[cart](ctx, g, "prices", grid.ViewOptions{})
		must(c, err)
		must(c, carts.Write(ctx, cart{"b"}))
		must(c, carts.Sync(ctx))

		accesstest.Revoke(c, c.root, "ann", "write:carts")
		time.Sleep(time.Second)
		c.is(carts.Write(ctx, cart{"denied"}), grid.ErrDenied)
		must(c, all.Write(c.Context(), cart{"c"}))
		c.cluster.Await("the view goes on", func() bool { return failure(carts.Read(ctx, "c")) == nil })

		accesstest.Revoke(c, c.root, "ann", "read:carts")
		time.Sleep(time.Second)
		c.is(failure(carts.Read(ctx, "a")), grid.ErrDenied)
		must(c, failure(view.Read(ctx, "a")))
		accesstest.Revoke(c, c.root, "ann", "read:prices")
		time.Sleep(time.Second)
		c.is(failure(view.Read(ctx, "a")), grid.ErrDenied)
		c.is(failure(all.Read(c.Context(), "denied")), grid.ErrNotFound)
	})
}

// Only a user who owns the journal too may create an eventual space, whose commits write to it.
func TestEventualSpaceNeedsItsJournal(t *testing.T) {
	eachFace(t, func(c *closed) {
		def := space.Definition{Name: "carts", Mode: space.Eventual}
		ctx, g := c.user("ann", "own:carts write:carts-collisions")
		c.is(failure(g.CreateSpace(ctx, def)), grid.ErrDenied)
		ctx, g = c.user("bob", "own:carts own:carts-collisions")
		must(c, failure(g.CreateSpace(ctx, def)))
	})
}

// A member that is cut off exchanges writes with its workers until the offline time of the space is
// over, or for ten seconds if that is negative. Their later writes wait until it is back.
func TestWorkersOfAMemberThatIsCutOff(t *testing.T) {
	eachFace(t, func(c *closed) {
		if !c.remote {
			return // the tests of the ports cover their users
		}
		ctx := c.Context()
		for name, offline := range map[string]time.Duration{"carts": 40 * time.Second, "strict": -1} {
			c.eventual(0, name)
			must(c, failure(c.root.AlterSpace(ctx, name, grid.Alteration{OfflineFor: &offline})))
		}
		token := accesstest.Add(c, c.root, "worker", "write:*")
		// open starts a worker on the host of the last member.
		open := func(name string) *grid.Eventual[cart] {
			g, err := grid.DialWith(ctx, cert.LoginDialer(c.dial, c.roots, "", token), c.cluster.Member(2).Node().Addr())
			must(c, err)
			c.Cleanup(func() { g.Close() })
			e, err := grid.OpenEventual[cart](ctx, g, name)
			must(c, err)
			return e
		}
		exchange := func(worker *grid.Eventual[cart], name, key string, want error) {
			c.Helper()
			member := c.eventual(2, name)
			must(c, errors.Join(worker.Write(ctx, cart{key + " up"}), member.Write(ctx, cart{key + " down"})))
			time.Sleep(time.Second)
			c.is(failure(member.Read(ctx, key+" up")), want)
			c.is(failure(worker.Read(ctx, key+" down")), want)
		}
		carts, strict := open("carts"), open("strict")
		c.cluster.Isolate(2)
		time.Sleep(6 * time.Second)
		exchange(strict, "strict", "early", nil)
		time.Sleep(5 * time.Second)
		exchange(strict, "strict", "late", grid.ErrNotFound)
		exchange(carts, "carts", "early", nil)
		exchange(open("carts"), "carts", "new worker", nil)
		time.Sleep(30 * time.Second)
		exchange(carts, "carts", "late", grid.ErrNotFound)

		c.cluster.Heal()
		for _, name := range []string{"carts", "strict"} {
			all := c.eventual(0, name)
			c.cluster.Await("the writes that waited arrive", func() bool { return failure(all.Read(ctx, "late up")) == nil })
		}
	})
}
