package integration_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/grid/space/predicate"
	"github.com/spacegrid/spacegrid/internal/proof/groupstest"
	"github.com/spacegrid/spacegrid/processingunit"
)

// Every kind of write meets a unique constraint, and a value is free again once its entry has lost it, in whichever way.
func TestAValueHasOneHolder(t *testing.T) {
	groupstest.RunBoth(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		ctx, s := t.Context(), openShop(t, c.Dial(), space.NoAction)
		mustGet(s.AlterSpace(ctx, "orders", grid.Alteration{DropConstraints: []string{hasCustomer.Name}}))
		write := func(id int, email string, o ...grid.WriteOption) error {
			return errOf(s.customers.Write(ctx, customer{ID: id, Email: email}, o...))
		}
		duplicate := func(what string, err error) { t.Helper(); refused(t, what, err, grid.ErrDuplicate, uniqueEmail.Name) }
		accepted(t, "first writes", errors.Join(write(1, "a"), write(1, "a"), write(2, "b"), write(3, ""), write(4, "")))
		duplicate("write", write(5, "a"))
		duplicate("change", errOf(s.customers.Change(ctx, 2, grid.Set("email", "a"))))
		duplicate("update", s.customers.Update(ctx, 2, func(c *customer) error { c.Email = "a"; return nil }))
		duplicate("two in one transaction", s.Transact(ctx, func(tx *grid.Tx) error {
			return errors.Join(s.customers.In(tx).Write(customer{ID: 6, Email: "c"}), s.customers.In(tx).Write(customer{ID: 7, Email: "c"}))
		}))
		accepted(t, "swap", s.Transact(ctx, func(tx *grid.Tx) error {
			return errors.Join(s.customers.In(tx).Write(customer{ID: 1, Email: "b"}), s.customers.In(tx).Write(customer{ID: 2, Email: "a"}))
		}))
		duplicate("after the swap", write(5, "b"))
		mustGet(s.customers.Delete(ctx, 1))
		accepted(t, "after a delete", write(5, "b", grid.WithLease(time.Second)))
		time.Sleep(2 * time.Second)
		accepted(t, "after an expiry", write(6, "b"))

		claim := mustGet(s.customers.Claim(ctx, 6, grid.ClaimOptions{}))
		duplicate("while the holder is claimed", write(7, "b"))
		mustGet(0, claim.Ack(ctx))
		accepted(t, "after the ack", write(7, "b"))

		if _, err := s.customers.ChangeMatch(ctx, grid.Template{"email": "b"}, 1, grid.Set("email", "a")); !errors.Is(err, grid.ErrInvalid) {
			t.Errorf("a change by filter, which cannot be checked: %v", err)
		}
		accepted(t, "a change by filter of another field", errOf(s.customers.ChangeMatch(ctx, grid.Template{"email": "b"}, 1, grid.Add("score", 1))))
	}, small)
}

// A write that runs as a transaction has the conditions and the results of any other.
func TestCheckedWritesKeepTheirResults(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		ctx, s := t.Context(), openShop(t, c.Member(0), space.NoAction)
		version := mustGet(s.customers.Write(ctx, customer{ID: 1, Email: "a"}, grid.IfAbsent()))
		if _, stored, err := s.customers.ReadVersion(ctx, 1); err != nil || stored != version {
			t.Errorf("the write returned version %d, and the entry has %d, %v", version, stored, err)
		}
		changed := mustGet(s.customers.Change(ctx, 1, grid.Set("email", "b"), grid.Add("score", 2), grid.IfVersion(version)))
		if changed.Value != (customer{1, "b", 2}) || changed.Version <= version {
			t.Errorf("changed to %+v", changed)
		}
		for want, err := range map[error]error{
			grid.ErrExists:   errOf(s.customers.Write(ctx, customer{ID: 1}, grid.IfAbsent())),
			grid.ErrNotFound: errOf(s.customers.Write(ctx, customer{ID: 2}, grid.IfPresent())),
			grid.ErrConflict: errOf(s.customers.Write(ctx, customer{ID: 1}, grid.IfVersion(version))),
			grid.ErrUnmet:    errOf(s.customers.Change(ctx, 1, grid.Set("email", "c"), grid.If("score = 0"))),
		} {
			if !errors.Is(err, want) {
				t.Errorf("%v, want %v", err, want)
			}
		}
		if taken, err := s.customers.Take(ctx, 1, grid.IfVersion(changed.Version)); err != nil || taken != changed.Value {
			t.Errorf("took %+v, %v", taken, err)
		}
	}, small)
}

// The writes of a batch fail one by one, also if they share a command.
func TestABatchLosesOnlyItsDuplicates(t *testing.T) {
	groupstest.RunBoth(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		const writes, values = 300, 200
		s := openShop(t, c.Dial(), space.NoAction)
		b, id := s.NewBatch(), mustGet(s.Describe(t.Context(), "customers")).ID
		for i := range writes {
			b.Do(space.Op{Code: space.OpWrite, Space: id, Key: fmt.Append(nil, i), Kind: grid.Fields, Value: mustGet(grid.Marshal(customer{ID: i, Email: fmt.Sprint(i % values)}))})
		}
		mustGet(0, s.Run(t.Context(), b))
		written := 0
		for i := range writes {
			if _, err := b.Result(i); err == nil {
				written++
			} else {
				refused(t, "a write", err, grid.ErrDuplicate, uniqueEmail.Name)
			}
		}
		if stored := mustGet(s.customers.Count(t.Context(), nil)); written != values || stored != values {
			t.Errorf("%d writes are acknowledged and %d stored, want %d", written, stored, values)
		}
	}, small)
}

var register = processingunit.Method[registration, bool]{Unit: "shop", Name: "register"}

type registration struct {
	ID    int `grid:"id,routing"`
	Email string
}

// Of a thousand callers who want one value, by plain writes, transactions and a method on members and workers, one gets it.
func TestOneOfAThousandGetsTheValue(t *testing.T) {
	groupstest.RunBoth(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		unit := func() *processingunit.Unit {
			u := processingunit.NewWith("shop", processingunit.Config{MethodsOnWorkers: true})
			customers := processingunit.Space[customer](u, "customers")
			register.Handle(u, func(_ context.Context, tx *grid.Tx, r registration) (bool, error) {
				time.Sleep(300 * time.Microsecond) // long enough for a worker
				return true, customers.In(tx).Write(customer{ID: r.ID, Email: r.Email})
			})
			return u
		}
		ctx, s := t.Context(), openShop(t, c.Dial(), space.NoAction)
		c.Deploy(unit)
		mustGet(0, unit().DeployWorkers(ctx, c.Dial()))
		ways := []func(c customer) error{
			func(c customer) error { return errOf(s.customers.Write(ctx, c)) },
			func(c customer) error {
				return s.Transact(ctx, func(tx *grid.Tx) error { return s.customers.In(tx).Write(c) })
			},
			func(c customer) error { return errOf(register.Call(ctx, s.Grid, registration{c.ID, c.Email})) },
		}
		var winners atomic.Int64
		var wg sync.WaitGroup
		for i := range 1000 {
			wg.Go(func() {
				if err := ways[i%len(ways)](customer{ID: i, Email: "first"}); err == nil {
					winners.Add(1)
				} else {
					refused(t, fmt.Sprint("way ", i%len(ways)), err, grid.ErrDuplicate, uniqueEmail.Name)
				}
			})
		}
		wg.Wait()
		if stored := mustGet(s.customers.Count(ctx, nil)); winners.Load() != 1 || stored != 1 {
			t.Errorf("%d callers have won, and %d entries are stored", winners.Load(), stored)
		}
	}, small)
}

// A transaction may handle a violation and go on.
func TestAViolationCanBeHandled(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		ctx, s := t.Context(), openShop(t, c.Member(0), space.NoAction)
		mustGet(s.customers.Write(ctx, customer{ID: 1, Email: "ann0"}))
		mustGet(0, s.Transact(ctx, func(tx *grid.Tx) error {
			for n := 0; ; n++ {
				err := s.customers.In(tx).Write(customer{ID: 2, Email: fmt.Sprint("ann", n)})
				if err = errors.Join(err, tx.CheckConstraints()); !errors.Is(err, grid.ErrDuplicate) {
					return err
				}
			}
		}))
		for _, email := range []string{"ann0", "ann1"} {
			refused(t, email, errOf(s.customers.Write(ctx, customer{ID: 3, Email: email})), grid.ErrDuplicate, uniqueEmail.Name)
		}
	}, small)
}

// Partial constraints, equal nulls, several fields and numbers of two forms mean what they do in SQL.
func TestWhatCountsAsEqual(t *testing.T) {
	type fields = map[string]any
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		for i, x := range []struct {
			rule      space.Constraint
			a, b      fields
			duplicate bool
		}{
			{space.Constraint{Fields: []string{"x"}}, fields{"x": 1}, fields{"x": 1.0}, true},
			{space.Constraint{Fields: []string{"x"}}, fields{"x": 1}, fields{"x": "1"}, false},
			{space.Constraint{Fields: []string{"x", "y"}}, fields{"x": "a", "y": "bc"}, fields{"x": "ab", "y": "c"}, false},
			{space.Constraint{Fields: []string{"x", "y"}}, fields{"x": 1}, fields{"x": 1, "y": nil}, false},
			{space.Constraint{Fields: []string{"x", "y"}, NullsEqual: true}, fields{"x": 1}, fields{"x": 1, "y": nil}, true},
			{space.Constraint{Fields: []string{"x"}, Condition: "open = true"}, fields{"x": 1, "open": true}, fields{"x": 1, "open": false}, false},
			{space.Constraint{Fields: []string{"x"}, Condition: "open = true"}, fields{"x": 1, "open": true}, fields{"x": 1, "open": true}, true},
		} {
			name, g := fmt.Sprint("s", i), c.Member(0)
			x.rule.Name, x.rule.Kind = "u", space.Unique
			mustGet(g.CreateSpace(t.Context(), space.Definition{Name: name, Shape: space.ShapeFields, Constraints: []space.Constraint{x.rule}}))
			write := func(key string, v fields) error {
				e := grid.Entry{Key: []byte(key), Kind: grid.Fields, Value: mustGet(grid.Marshal(v))}
				return g.Transact(t.Context(), func(tx *grid.Tx) error { return tx.Write(name, e) })
			}
			if err := errors.Join(write("a", x.a), write("b", x.b)); errors.Is(err, grid.ErrDuplicate) != x.duplicate || !x.duplicate && err != nil {
				t.Errorf("%v and %v: %v", x.a, x.b, err)
			}
		}
	}, small)
}

// No constraint lets a write pass only because of the type of a field, or the spelling of its name.
func TestTypesDoNotEvadeConstraints(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		g, ctx := c.Member(0), t.Context()
		create := func(name string, rule space.Constraint, fields ...space.Field) error {
			return errOf(g.CreateSpace(ctx, space.Definition{Name: name, Shape: space.ShapeFields, Fields: fields, Constraints: []space.Constraint{rule}}))
		}
		write := func(name string, fields map[string]any) error {
			return g.Transact(ctx, func(tx *grid.Tx) error {
				return tx.Write(name, grid.Entry{Key: []byte("k"), Kind: grid.Fields, Value: mustGet(grid.Marshal(fields))})
			})
		}
		both := space.Constraint{Name: "both", Kind: space.Check, Condition: "qty > 0 and price > 0"}
		accepted(t, "an undeclared field", create("loose", both))
		refused(t, "text beside a null", write("loose", map[string]any{"qty": "-1"}), grid.ErrCheck, "both")
		accepted(t, "a number beside a null", write("loose", map[string]any{"qty": 1, "price": nil}))
		accepted(t, "a missing parent space", create("orphans", hasCustomer))
		refused(t, "a child of no space", write("orphans", map[string]any{"customer": 1}), grid.ErrForeignKey, "customer_fkey")

		number, at := space.Field{Path: "email", Type: predicate.Int}, space.Field{Path: "at", Type: predicate.Time}
		accepted(t, "a declared field", create("numbers", uniqueEmail, number))
		toDecimal := grid.Alteration{AddFields: []space.Field{{Path: "email", Type: predicate.Decimal}}}
		for want, err := range map[string]error{
			"no field qty":                create("a", positiveQty, at),
			"field email is not declared": create("b", uniqueEmail, at),
			"time and string":             create("c", space.Constraint{Name: "late", Kind: space.Check, Condition: "at > '2027-01-01'"}, at),
			"drop it, change the type":    errOf(g.AlterSpace(ctx, "numbers", toDecimal)),
		} {
			if !errors.Is(err, grid.ErrInvalid) || !strings.Contains(err.Error(), want) {
				t.Errorf("got %v, want %q", err, want)
			}
		}
	}, small)
}
