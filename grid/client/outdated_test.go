package client_test

import (
	"context"
	"errors"
	"net"
	"testing"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/client"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/grid/space/predicate"
	"github.com/spacegrid/spacegrid/internal/proof/accesstest"
)

// A remote handle accepts a label at once that another process has added, and still refuses a value that is none.
func TestRemoteWritesKnowANewLabel(t *testing.T) {
	member, err := grid.Open(t.Context(), grid.Config{Listen: "127.0.0.1:0", Gossip: "127.0.0.1:0"})
	accesstest.Must(t, err)
	defer member.Close()
	type write = func(ctx context.Context, buyer string) error
	check := func(name string, open func(ctx context.Context, t *testing.T) write) {
		t.Run(name, func(t *testing.T) {
			ctx := t.Context()
			declare := func(enum string) {
				field := space.Field{Path: "buyer", Type: predicate.String, SQL: enum}
				accesstest.Must(t, errOf(member.AlterSpace(ctx, name, grid.Alteration{AddFields: []space.Field{field}})))
			}
			accesstest.Must(t, errOf(grid.OpenSpace[seat](ctx, member, name)))
			declare("enum(ann)")
			write := open(ctx, t)
			accesstest.Must(t, write(ctx, "ann"))
			declare("enum(ann|bob)")
			accesstest.Must(t, write(ctx, "bob"))
			if err := write(ctx, "eve"); !errors.Is(err, grid.ErrCheck) {
				t.Errorf("a value that is no label: %v", err)
			}
		})
	}
	for _, p := range packages {
		for kind, write := range map[string]func(context.Context, seats, string) error{
			"write": func(ctx context.Context, s seats, buyer string) error {
				return errOf(s.Write(ctx, seat{ID: "s", Buyer: buyer}))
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
		s, err := grid.OpenSpace[seat](ctx, g, "transaction")
		accesstest.Must(t, err)
		return func(ctx context.Context, buyer string) error {
			return g.Transact(ctx, func(tx *grid.Tx) error { return s.In(tx).Write(seat{ID: "s", Buyer: buyer}) })
		}
	})
}

func dialTCP(ctx context.Context, addr string) (net.Conn, error) {
	return new(net.Dialer).DialContext(ctx, "tcp", addr)
}
