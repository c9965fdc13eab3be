package integration_test

import (
	"context"
	"errors"
	"net"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/client"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/grid/space/predicate"
	"github.com/spacegrid/spacegrid/internal/proof/accesstest"
)

// A remote handle accepts a label at once that another process has added, and still refuses a value that is none.
func TestRemoteWritesKnowANewLabel(t *testing.T) {
	member := openListening(t)
	type write = func(ctx context.Context, buyer string) error
	check := func(name string, open func(ctx context.Context, t *testing.T) write) {
		t.Run(name, func(t *testing.T) {
			ctx := t.Context()
			labels := func(enum string) {
				declare(t, member, name, space.Field{Path: "buyer", Type: predicate.String, SQL: enum})
			}
			accesstest.Must(t, errOf(grid.OpenSpace[pricedSeat](ctx, member, name)))
			labels("enum(ann)")
			write := open(ctx, t)
			accesstest.Must(t, write(ctx, "ann"))
			labels("enum(ann|bob)")
			accesstest.Must(t, write(ctx, "bob"))
			if err := write(ctx, "eve"); !errors.Is(err, grid.ErrCheck) {
				t.Errorf("a value that is no label: %v", err)
			}
		})
	}
	for _, p := range packages {
		for kind, write := range map[string]func(context.Context, seats, string) error{
			"write": func(ctx context.Context, s seats, buyer string) error {
				return errOf(s.Write(ctx, pricedSeat{ID: "s", Buyer: buyer}))
			},
			"change": func(ctx context.Context, s seats, buyer string) error {
				return errOf(s.Change(ctx, "s", client.OrCreate(), client.Set("buyer", buyer)))
			},
		} {
			name := p.name + "-" + kind
			check(name, func(ctx context.Context, t *testing.T) func(context.Context, string) error {
				c, err := p.dial(ctx, dialTCP, member.Node().Addr())
				accesstest.Must(t, err)
				t.Cleanup(func() { accesstest.Must(t, c.close()) })
				s, err := c.open(ctx, name)
				accesstest.Must(t, err)
				return func(ctx context.Context, buyer string) error { return write(ctx, s, buyer) }
			})
		}
	}
	check("transaction", func(ctx context.Context, t *testing.T) write {
		g, err := grid.Dial(ctx, member.Node().Addr())
		accesstest.Must(t, err)
		t.Cleanup(func() { accesstest.Must(t, g.Close()) })
		s, err := grid.OpenSpace[pricedSeat](ctx, g, "transaction")
		accesstest.Must(t, err)
		return func(ctx context.Context, buyer string) error {
			return g.Transact(ctx, func(tx *grid.Tx) error { return s.In(tx).Write(pricedSeat{ID: "s", Buyer: buyer}) })
		}
	})
}

// A handle whose definition is too wide gets the partition's reason for the refusal.
func TestPartitionNamesARemovedLabel(t *testing.T) {
	ctx, member := t.Context(), openListening(t)
	accesstest.Must(t, errOf(grid.OpenSpace[pricedSeat](ctx, member, "seats")))
	declare(t, member, "seats", space.Field{Path: "buyer", Type: predicate.String, SQL: "enum(ann|bob)"})
	g, err := client.Dial(ctx, member.Node().Addr())
	accesstest.Must(t, err)
	defer g.Close()
	s, err := client.OpenSpace[pricedSeat](ctx, g, "seats")
	accesstest.Must(t, err)
	declare(t, member, "seats", space.Field{Path: "buyer", Type: predicate.String, SQL: "enum(ann)"})
	_, err = s.Write(ctx, pricedSeat{ID: "s", Buyer: "bob"})
	if violation, ok := errors.AsType[*client.ConstraintError](err); !ok || violation.Name != "buyer" {
		t.Errorf("a write of the removed label: %v", err)
	}
}

type reading struct {
	Zone string    `grid:"zone,key"`
	At   time.Time `grid:"at,key"`
}

// readings has the methods of a space of either package.
type readings interface {
	Write(ctx context.Context, v reading, options ...grid.WriteOption) (grid.Version, error)
	Read(ctx context.Context, key any) (reading, error)
	Delete(ctx context.Context, key any) (bool, error)
}

// inTransactions runs each call in a transaction.
type inTransactions struct {
	*grid.Space[reading]

	g *grid.Grid
}

func (s inTransactions) Write(ctx context.Context, v reading, _ ...grid.WriteOption) (grid.Version, error) {
	return 0, s.g.Transact(ctx, func(tx *grid.Tx) error { return s.In(tx).Write(v) })
}

// An open space spells a key of several fields by their current types, not by those that it was opened with.
func TestKeysFollowAlteredTypes(t *testing.T) {
	ctx, member := t.Context(), openListening(t)
	for name, open := range map[string]func(t *testing.T, name string) (readings, error){
		"member": func(_ *testing.T, name string) (readings, error) { return grid.OpenSpace[reading](ctx, member, name) },
		"transaction": func(_ *testing.T, name string) (readings, error) {
			s, err := grid.OpenSpace[reading](ctx, member, name)
			return inTransactions{s, member}, err
		},
		"remote": func(t *testing.T, name string) (readings, error) {
			g, err := grid.Dial(ctx, member.Node().Addr())
			accesstest.Must(t, err)
			t.Cleanup(func() { accesstest.Must(t, g.Close()) })
			return grid.OpenSpace[reading](ctx, g, name)
		},
		"light": func(t *testing.T, name string) (readings, error) {
			g, err := client.Dial(ctx, member.Node().Addr())
			accesstest.Must(t, err)
			t.Cleanup(func() { accesstest.Must(t, g.Close()) })
			return client.OpenSpace[reading](ctx, g, name)
		},
	} {
		t.Run(name, func(t *testing.T) {
			types := func(zones, at string) {
				declare(t, member, name, space.Field{Path: "zone", Type: predicate.String, SQL: zones}, space.Field{Path: "at", Type: predicate.Time, SQL: at})
			}
			accesstest.Must(t, errOf(grid.OpenSpace[reading](ctx, member, name)))
			types("enum(eu)", "time(0)")
			s, err := open(t, name)
			accesstest.Must(t, err)
			second := time.Date(2027, time.January, 1, 9, 0, 0, 0, time.UTC)
			later := second.Add(250 * time.Millisecond)
			accesstest.Must(t, errOf(s.Write(ctx, reading{"eu", second})))

			types("enum(eu|asia)", "time(3)")
			if _, err := s.Read(ctx, grid.Keys{"asia", later}); !errors.Is(err, grid.ErrNotFound) {
				t.Errorf("a key with the new label: %v", err)
			}
			if deleted, err := s.Delete(ctx, grid.Keys{"eu", later}); deleted || err != nil {
				t.Errorf("a delete of another time: %t, %v", deleted, err)
			}
			accesstest.Must(t, errOf(s.Write(ctx, reading{"asia", later})))
			for _, want := range []reading{{"eu", second}, {"asia", later}} {
				if got, err := s.Read(ctx, want); err != nil || !got.At.Equal(want.At) {
					t.Errorf("read %v, want %v: %v", got, want, err)
				}
			}
		})
	}
}

func openListening(t *testing.T) *grid.Grid {
	t.Helper()
	member, err := grid.Open(t.Context(), grid.Config{Listen: "127.0.0.1:0", Gossip: "127.0.0.1:0"})
	accesstest.Must(t, err)
	t.Cleanup(func() { accesstest.Must(t, member.Close()) })
	return member
}

func declare(t *testing.T, member *grid.Grid, name string, fields ...space.Field) {
	t.Helper()
	accesstest.Must(t, errOf(member.AlterSpace(t.Context(), name, grid.Alteration{AddFields: fields})))
}

func dialTCP(ctx context.Context, addr string) (net.Conn, error) {
	return new(net.Dialer).DialContext(ctx, "tcp", addr)
}
