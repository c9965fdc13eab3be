package integration_test

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/entry/private"
)

func fieldsEntry(key string, fields map[string]string) grid.Entry {
	value, err := grid.Marshal(fields)
	if err != nil {
		panic(err)
	}
	return grid.Entry{Key: []byte(key), Kind: grid.Fields, Value: value}
}

func (c *closed) createWith(name string, constraints ...space.Constraint) {
	must(c, failure(c.root.CreateSpace(c.Context(), space.Definition{Name: name, Shape: space.ShapeFields, Key: "id", Constraints: constraints})))
}

// plainly runs one operation on an entry, outside a transaction.
func (c *closed) plainly(ctx context.Context, g *grid.Grid, code space.OpCode, spaceName string, e grid.Entry) error {
	def, err := c.root.Describe(c.Context(), spaceName)
	must(c, err)
	b := g.NewBatch()
	if code == space.OpRead {
		b.Get(def.ID, e.Key)
	} else {
		b.Do(space.Op{Code: code, Space: def.ID, Key: e.Key, Kind: e.Kind, Value: e.Value})
	}
	return cmp.Or(g.Run(ctx, b), failure(b.Result(0)))
}

func signUp(ctx context.Context, g *grid.Grid, key, email string) error {
	return g.Transact(ctx, func(tx *grid.Tx) error {
		return tx.Write("customers", fieldsEntry(key, map[string]string{"id": key, "email": email}))
	})
}

// A tenant can neither learn whose entry has a unique value, nor take that value away, by a plain operation or in a transaction.
func TestReservationsOfOtherTenants(t *testing.T) {
	const other = "b:secret"
	eachFace(t, func(c *closed) {
		c.createWith("customers", space.Constraint{Name: "one_email", Kind: space.Unique, Fields: []string{"email"}})
		must(c, signUp(c.Context(), c.root, other, "bob@example.com"))
		reservation := []byte(keysOf(c.Context(), c.root, private.ReservationSpace, grid.QueryOptions{})[0])
		ctx, g := c.user("ann", "write:customers:a:*")

		stolen := grid.Entry{Key: reservation, Value: []byte("a:1")}
		for name, err := range map[string]error{
			"read":   c.plainly(ctx, g, space.OpRead, private.ReservationSpace, stolen),
			"delete": c.plainly(ctx, g, space.OpTake, private.ReservationSpace, grid.Entry{Key: reservation}),
			"write":  c.plainly(ctx, g, space.OpWrite, private.ReservationSpace, stolen),
			"read in a transaction": g.Transact(ctx, func(tx *grid.Tx) error {
				return failure(tx.Read(private.ReservationSpace, reservation))
			}),
			"delete in a transaction": g.Transact(ctx, func(tx *grid.Tx) error {
				return failure(tx.Delete(private.ReservationSpace, reservation))
			}),
			"write in a transaction": g.Transact(ctx, func(tx *grid.Tx) error { return tx.Write(private.ReservationSpace, stolen) }),
			"the same value":         signUp(ctx, g, "a:1", "bob@example.com"),
		} {
			if c.is(err, grid.ErrDenied); err != nil && strings.Contains(err.Error(), other) {
				c.Errorf("%s: %v", name, err)
			}
		}
		c.is(c.plainly(ctx, g, space.OpWrite, "customers", fieldsEntry("a:1", map[string]string{"id": "a:1", "email": "bob@example.com"})), grid.ErrDuplicate)

		// The tenant's own values work, also when its transactions queue for one.
		var wg sync.WaitGroup
		var holders atomic.Int32
		for i := range 12 {
			wg.Go(func() {
				if err := signUp(ctx, g, fmt.Sprint("a:", i), "ann@example.com"); err == nil {
					holders.Add(1)
				} else {
					c.is(err, grid.ErrDuplicate)
				}
			})
		}
		if wg.Wait(); holders.Load() != 1 {
			c.Errorf("%d entries have got one value", holders.Load())
		}
	})
}

// The error of a delete quotes no key that only a cascade has reached.
func TestAViolationQuotesNoHiddenKey(t *testing.T) {
	eachFace(t, func(c *closed) {
		c.createWith("customers")
		c.createWith("orders", space.Constraint{Name: "of", Kind: space.ForeignKey, Fields: []string{"customer"}, Parent: "customers", OnDelete: space.Cascade})
		c.createWith("payments", space.Constraint{Name: "for", Kind: space.ForeignKey, Fields: []string{"order"}, Parent: "orders"})
		must(c, c.plainly(c.Context(), c.root, space.OpWrite, "customers", fieldsEntry("ann", map[string]string{"id": "ann"})))
		must(c, c.plainly(c.Context(), c.root, space.OpWrite, "orders", fieldsEntry("secret", map[string]string{"id": "secret", "customer": "ann"})))
		must(c, c.plainly(c.Context(), c.root, space.OpWrite, "payments", fieldsEntry("p", map[string]string{"id": "p", "order": "secret"})))
		ctx, g := c.user("clerk", "write:customers")
		err := c.plainly(ctx, g, space.OpTake, "customers", grid.Entry{Key: []byte("ann")})
		if c.is(err, grid.ErrForeignKey); err != nil && strings.Contains(err.Error(), "secret") {
			c.Error(err)
		}
	})
}
