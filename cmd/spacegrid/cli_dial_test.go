package main

import (
	"context"
	"errors"
	"net"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/grid"
)

// A command gives up early only if every address refuses connections; one that stays
// silent may belong to a member that is about to answer.
func TestDialGivesUp(t *testing.T) {
	refused := &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}
	for _, x := range []struct {
		name        string
		silent      string // the address that does not answer
		least, most time.Duration
		says        string // the whole error, if it matters
	}{
		{"all refuse", "", cli.RefusedFor, cli.RefusedFor + 2*time.Second, "no member answers at a:1, b:1: connection refused"},
		{"one is silent", "b:1", time.Minute, time.Minute + time.Second, ""},
	} {
		t.Run(x.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				began := time.Now()
				_, err := cli.DialMembers(ctx, func(ctx context.Context, addr string) (net.Conn, error) {
					if addr == x.silent {
						<-ctx.Done()
						return nil, ctx.Err()
					}
					return nil, refused
				}, []string{"a:1", "b:1"})
				if took := time.Since(began); took < x.least || took > x.most {
					t.Errorf("it took %v, want %v to %v", took, x.least, x.most)
				}
				if !errors.Is(err, grid.ErrUnavailable) || x.says != "" && err.Error() != x.says {
					t.Errorf("the error is %v", err)
				}
			})
		})
	}
}
