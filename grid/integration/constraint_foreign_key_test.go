package integration_test

import (
	"errors"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/entry/private"
	"github.com/spacegrid/spacegrid/internal/proof/groupstest"
)

// No write, and no way to remove an entry, leaves a child without its parent.
func TestAChildHasItsParent(t *testing.T) {
	groupstest.RunBoth(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		ctx, s := t.Context(), openShop(t, c.Dial(), space.NoAction)
		dangling := func(what string, err error) { t.Helper(); refused(t, what, err, grid.ErrForeignKey, hasCustomer.Name) }
		dangling("no parent", errOf(s.orders.Write(ctx, customerOrder{1, 7, 1})))
		accepted(t, "null", errOf(s.orders.Write(ctx, customerOrder{2, 0, 1})))
		accepted(t, "the child first", s.Transact(ctx, func(tx *grid.Tx) error {
			return errors.Join(s.orders.In(tx).Write(customerOrder{1, 7, 1}), s.customers.In(tx).Write(customer{ID: 7}))
		}))
		dangling("change", errOf(s.orders.Change(ctx, 1, grid.Set("customer", 8))))
		dangling("delete", errOf(s.customers.Delete(ctx, 7)))
		dangling("take", errOf(s.customers.Take(ctx, 7)))
		dangling("lease", errOf(s.customers.Renew(ctx, 7, time.Second)))
		refused(t, "check", errOf(s.orders.Change(ctx, 1, grid.Add("qty", -1))), grid.ErrCheck, positiveQty.Name)
		for what, err := range map[string]error{
			"take by filter": errOf(s.customers.TakeMatch(ctx, grid.Template{"id": 7})),
			"waiting take":   errOf(s.customers.Take(ctx, 7, grid.Wait(time.Second))),
			"default lease":  errOf(s.AlterSpace(ctx, "customers", grid.Alteration{Lease: new(time.Second)})),
			"drop":           s.DropSpace(ctx, "customers"),
			"drop reserved":  s.DropSpace(ctx, private.ReservationSpace),
		} {
			if err == nil {
				t.Errorf("%s has succeeded", what)
			}
		}
		claim := mustGet(s.orders.Claim(ctx, 1, grid.ClaimOptions{}))
		if _, err := s.customers.Delete(ctx, 7); !errors.Is(err, grid.ErrClaimed) {
			t.Errorf("a delete while the child is claimed: %v", err)
		}
		mustGet(0, claim.Ack(ctx))
		accepted(t, "after the child", errOf(s.customers.Take(ctx, 7)))
	}, small)
}

// The action of a foreign key is part of the delete, and a child that is written after it is refused.
func TestActionsOfADelete(t *testing.T) {
	for action, left := range map[space.DeleteAction]int64{space.Cascade: 1, space.SetNull: 3} {
		t.Run(action.String(), func(t *testing.T) {
			gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
				ctx, s := t.Context(), openShop(t, c.Dial(), action)
				for i := range 3 {
					mustGet(s.customers.Write(ctx, customer{ID: 1 + i/2}))
					mustGet(s.orders.Write(ctx, customerOrder{i, 1 + i/2, 1}))
				}
				refused(t, "a later child", s.Transact(ctx, func(tx *grid.Tx) error {
					return errors.Join(errOf(s.customers.In(tx).Delete(1)), s.orders.In(tx).Write(customerOrder{9, 1, 1}))
				}), grid.ErrForeignKey, hasCustomer.Name)
				mustGet(s.customers.Delete(ctx, 1))
				if all, referring := mustGet(s.orders.Count(ctx, nil)), mustGet(s.orders.Count(ctx, grid.Where("customer is not null"))); all != left || referring != 1 {
					t.Errorf("%d orders are left, and %d have a customer", all, referring)
				}
			}, small)
		})
	}
}

// A foreign key may refer to a unique value, which may then pass to another entry.
func TestAParentByAUniqueValue(t *testing.T) {
	type mail struct {
		ID int    `grid:"id,key"`
		To string `grid:"to"`
	}
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		ctx, s := t.Context(), openShop(t, c.Member(0), space.NoAction)
		mails := mustGet(grid.OpenSpace[mail](ctx, s.Grid, "mails"))
		rule := space.Constraint{Name: "to", Kind: space.ForeignKey, Fields: []string{"to"}, Parent: "customers", ParentFields: []string{"score"}}
		if err := s.add(t, "mails", rule); !errors.Is(err, grid.ErrInvalid) {
			t.Errorf("a foreign key to a field that is not unique: %v", err)
		}
		rule.ParentFields = uniqueEmail.Fields
		mustGet(0, s.add(t, "mails", rule))
		mustGet(s.customers.Write(ctx, customer{ID: 1, Email: "a"}))
		accepted(t, "child", errOf(mails.Write(ctx, mail{1, "a"})))
		refused(t, "no parent", errOf(mails.Write(ctx, mail{2, "b"})), grid.ErrForeignKey, "to")
		refused(t, "change", errOf(s.customers.Change(ctx, 1, grid.Set("email", "b"))), grid.ErrForeignKey, "to")
		accepted(t, "successor", s.Transact(ctx, func(tx *grid.Tx) error {
			return errors.Join(s.customers.In(tx).Write(customer{ID: 1, Email: "b"}), s.customers.In(tx).Write(customer{ID: 2, Email: "a"}))
		}))
	}, small)
}

// Clients that write and delete at random, while a member is killed, leave a state that meets them.
func TestConstraintsHoldUnderContention(t *testing.T) {
	groupstest.RunBoth(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		const clients, steps, ids = 8, 60, 6
		ctx, first := t.Context(), openShop(t, c.Dial(), space.NoAction)
		var wg sync.WaitGroup
		for seed := range uint64(clients) {
			s, random := openPlain(t, c.Dial()), rand.New(rand.NewPCG(seed, 0))
			wg.Go(func() {
				for range steps {
					a, b := 1+random.IntN(ids), 1+random.IntN(ids)
					_ = []func() error{ // refusals are expected, and the state is what counts
						func() error { return errOf(s.customers.Write(ctx, customer{ID: a, Email: string(rune('a' + b/2))})) },
						func() error { return errOf(s.customers.Delete(ctx, a)) },
						func() error {
							return s.Transact(ctx, func(tx *grid.Tx) error { return s.orders.In(tx).Write(customerOrder{a, b, 1}) })
						},
						func() error { return errOf(s.orders.Delete(ctx, a)) },
					}[random.IntN(4)]()
					first.requireConsistent(t)
					time.Sleep(time.Millisecond)
				}
			})
		}
		time.Sleep(20 * time.Millisecond)
		c.Kill(c.Leader("1"))
		wg.Wait()
	}, small)
}

// requireConsistent checks the constraints on the entries of one moment.
func (s shop) requireConsistent(t *testing.T) {
	t.Helper()
	var customers []customer
	var orders []customerOrder
	if s.Transact(t.Context(), func(tx *grid.Tx) (err error) {
		if customers, err = s.customers.In(tx).Query(nil); err == nil {
			orders, err = s.orders.In(tx).Query(nil)
		}
		return err
	}) != nil {
		return // there is no leader
	}
	ids, emails := map[int]bool{}, map[string]bool{}
	for _, c := range customers {
		if emails[c.Email] {
			t.Errorf("a duplicate in %v", customers)
		}
		ids[c.ID], emails[c.Email] = true, true
	}
	for _, o := range orders {
		if !ids[o.Customer] {
			t.Errorf("%v refers to none of %v", o, customers)
		}
	}
}
