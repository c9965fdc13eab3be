package integration_test

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/internal/disk/store"
	"github.com/spacegrid/spacegrid/internal/network/wire"
)

// gridSite is one address on a simulated network, at which one single-member grid follows another.
type gridSite struct {
	t   *testing.T
	net *wire.Network
	g   *grid.Grid
}

const siteAddr = "m1:1"

func newGridSite(t *testing.T) *gridSite {
	t.TempDir() // registers the removal of directories first, so that it runs after stop
	s := &gridSite{t: t, net: wire.NewNetwork()}
	t.Cleanup(s.stop)
	return s
}

// simulateSite runs a test in virtual time, which suits grids without a directory.
func simulateSite(t *testing.T, body func(*testing.T, *gridSite)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(func() { time.Sleep(5 * time.Second) }) // gossip's timers run out
		body(t, newGridSite(t))
	})
}

func (s *gridSite) stop() {
	if s.g != nil {
		if err := s.g.Close(); err != nil {
			s.t.Error(err)
		}
		s.g = nil
	}
}

// start replaces the grid that runs, and creates spaces of seats in the given order.
func (s *gridSite) start(c grid.Config, spaces ...string) *grid.Grid {
	s.t.Helper()
	s.stop()
	c.Name, c.Listen = "m1", siteAddr
	c.Tune = func(n *cluster.NodeConfig) {
		n.Network = cluster.Network{Listen: s.net.Listen, Dial: s.net.Dialer("m1"), Gossip: cluster.NewMemNet(1).Transport("m1")}
	}
	ctx, cancel := context.WithTimeout(s.t.Context(), time.Minute)
	defer cancel()
	g, err := grid.Open(ctx, c)
	if err != nil {
		s.t.Fatal(err)
	}
	s.g = g
	for _, name := range spaces {
		openSeats(s.t, g, name)
	}
	return g
}

func (s *gridSite) dial() *grid.Grid {
	s.t.Helper()
	g, err := grid.DialWith(s.t.Context(), s.net.Dialer("client"), siteAddr)
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() { _ = g.Close() })
	return g
}

// backUp copies the store of the running grid and returns the copy's directory.
func (s *gridSite) backUp() string {
	s.t.Helper()
	dir := filepath.Join(s.t.TempDir(), "copy")
	if err := s.g.CopyStore(s.t.Context(), "m1", dir); err != nil {
		s.t.Fatal(err)
	}
	return dir
}

// restore starts a grid from a copy, as spacegrid store restore and serve do.
func (s *gridSite) restore(from string, c grid.Config, spaces ...string) *grid.Grid {
	s.t.Helper()
	c.Dir = s.t.TempDir()
	_, err := store.Restore(s.t.Context(), from, filepath.Join(c.Dir, "store"), func(b []byte) (int, error) {
		account, err := grid.DecodeAccount(b)
		return account.Count, err
	})
	if err != nil {
		s.t.Fatal(err)
	}
	return s.start(c, spaces...)
}

func openSeats(t *testing.T, g *grid.Grid, name string) *grid.Space[seat] {
	t.Helper()
	seats, err := grid.OpenSpace[seat](t.Context(), g, name)
	if err != nil {
		t.Fatal(err)
	}
	return seats
}

func writeSeat(t *testing.T, seats *grid.Space[seat], id string) grid.Version {
	t.Helper()
	v, err := seats.Write(t.Context(), seat{ID: id})
	if err != nil {
		t.Fatal(err)
	}
	return v
}

func wantReplaced(t *testing.T, what string, err error) {
	t.Helper()
	if !errors.Is(err, grid.ErrClosed) || !strings.Contains(err.Error(), "dial again") {
		t.Errorf("%s: %v, want an error that says that the grid was replaced", what, err)
	}
}

func wantEntries(t *testing.T, g *grid.Grid, name string, want int) {
	t.Helper()
	def, err := g.Describe(t.Context(), name)
	if err != nil {
		t.Fatal(err)
	}
	if n, err := g.CountAll(t.Context(), def.ID); int(n) != want || err != nil {
		t.Errorf("space %s has %d entries, want %d: %v", name, n, want, err)
	}
}

// A handle whose grid was replaced by one of another layout fails, from its very first request on
// and without waiting for a timeout.
func TestHandleRefusesAGridOfAnotherLayout(t *testing.T) {
	requests := map[string]func(context.Context, *grid.Grid, *grid.Space[seat]) error{
		"write": func(ctx context.Context, _ *grid.Grid, s *grid.Space[seat]) error {
			_, err := s.Write(ctx, seat{ID: "new"})
			return err
		},
		"read": func(ctx context.Context, _ *grid.Grid, s *grid.Space[seat]) error {
			_, err := s.Read(ctx, "theirs")
			return err
		},
		"query": func(ctx context.Context, _ *grid.Grid, s *grid.Space[seat]) error {
			_, err := s.ReadMatch(ctx, nil, grid.ReadOptions{})
			return err
		},
		"waiting take": func(ctx context.Context, g *grid.Grid, _ *grid.Space[seat]) error {
			_, err := g.Take(ctx, "a", []byte("theirs"), grid.TakeOptions{Wait: time.Minute})
			return err
		},
		"claim": func(ctx context.Context, g *grid.Grid, _ *grid.Space[seat]) error {
			_, err := g.ClaimMatch(ctx, "a", nil, grid.ClaimOptions{Wait: time.Minute})
			return err
		},
		"transaction": func(ctx context.Context, g *grid.Grid, s *grid.Space[seat]) error {
			return g.Transact(ctx, func(tx *grid.Tx) error {
				return errors.Join(s.In(tx).Write(seat{ID: "x"}), s.In(tx).Write(seat{ID: "y"}))
			})
		},
		"handler": func(ctx context.Context, g *grid.Grid, _ *grid.Space[seat]) error {
			_, err := g.Call(ctx, "unit", "handler", []byte("k"), nil)
			return err
		},
		"drop": func(ctx context.Context, g *grid.Grid, _ *grid.Space[seat]) error { return g.DropSpace(ctx, "a") },
		"open": func(ctx context.Context, g *grid.Grid, _ *grid.Space[seat]) error {
			_, err := grid.OpenSpace[seat](ctx, g, "unknown")
			return err
		},
		"watch": func(ctx context.Context, g *grid.Grid, _ *grid.Space[seat]) error {
			w, err := g.Watch(ctx, "a", grid.WatchOptions{})
			if err != nil {
				return err
			}
			for _, err = range w.Events(ctx) {
				break
			}
			return err
		},
	}
	for name, next := range map[string]struct {
		partitions int
		spaces     []string
	}{"other space numbers": {8, []string{"other", "a"}}, "more partitions": {32, []string{"a", "other"}}} {
		t.Run(name, func(t *testing.T) {
			simulateSite(t, func(t *testing.T, site *gridSite) {
				site.start(grid.Config{Partitions: 8})
				handles, views := map[string]*grid.Grid{}, map[string]*grid.Space[seat]{}
				for what := range requests {
					handles[what] = site.dial()
					views[what] = openSeats(t, handles[what], "a")
					writeSeat(t, views[what], "old")
				}
				g := site.start(grid.Config{Partitions: next.partitions}, next.spaces...)
				writeSeat(t, openSeats(t, g, "other"), "theirs")
				for what, request := range requests {
					began := time.Now()
					wantReplaced(t, what, request(t.Context(), handles[what], views[what]))
					if took := time.Since(began); took > time.Second {
						t.Errorf("%s took %v", what, took)
					}
				}
				wantEntries(t, g, "a", 0)
				wantEntries(t, g, "other", 1)
			})
		})
	}
}

// A handle goes on with a new grid of the same layout. A space number that the new grid has not
// assigned yet is not used until it is known to mean the same space.
func TestHandleFollowsAGridOfTheSameLayout(t *testing.T) {
	simulateSite(t, func(t *testing.T, site *gridSite) {
		site.start(grid.Config{Partitions: 8})
		client := site.dial()
		a, b := openSeats(t, client, "a"), openSeats(t, client, "b")
		writeSeat(t, a, "old")

		g := site.start(grid.Config{Partitions: 8})
		if _, err := a.Write(t.Context(), seat{ID: "early"}); !errors.Is(err, grid.ErrNoSpace) {
			t.Errorf("before the space exists again: %v", err)
		}
		openSeats(t, client, "a")
		for i := range 20 {
			writeSeat(t, a, fmt.Sprint(i))
			if _, err := openSeats(t, g, "a").Read(t.Context(), fmt.Sprint(i)); err != nil {
				t.Error(err)
			}
		}

		openSeats(t, g, "other") // takes the number that b had
		_, err := b.Write(t.Context(), seat{ID: "late"})
		wantReplaced(t, "a write over a connection that is open already", err)
		wantEntries(t, g, "other", 0)
	})
}

// Tokens and versions repeat in another grid, so a handle that has used any does not follow.
func TestClaimsAndTransactionsDoNotReachAnotherGrid(t *testing.T) {
	simulateSite(t, func(t *testing.T, site *gridSite) {
		ctx := t.Context()
		fill := func() *grid.Grid {
			g := site.start(grid.Config{Partitions: 1})
			writeSeat(t, openSeats(t, g, "a"), "job")
			return g
		}
		fill()
		claim, err := site.dial().Claim(ctx, "a", []byte("job"), grid.ClaimOptions{})
		if err != nil {
			t.Fatal(err)
		}
		g := fill()
		theirs, err := g.Claim(ctx, "a", []byte("job"), grid.ClaimOptions{})
		if err != nil || theirs.Token != claim.Token {
			t.Fatalf("the tokens differ, so this shows nothing: %v, %v, %v", claim, theirs, err)
		}
		wantReplaced(t, "ack", claim.Ack(ctx))
		if err := theirs.Ack(ctx); err != nil {
			t.Errorf("the claim of the new grid: %v", err)
		}

		fill()
		client := site.dial()
		seats := openSeats(t, client, "a")
		wantReplaced(t, "commit", client.Transact(ctx, func(tx *grid.Tx) error {
			if _, err := seats.In(tx).Read("job"); err != nil {
				return err
			}
			g = fill()
			synctest.Wait()
			return seats.In(tx).Write(seat{ID: "result"})
		}))
		wantEntries(t, g, "a", 1)
	})
}

// A watch that is running ends with the error, and delivers nothing of another space.
func TestWatchEndsWithItsGrid(t *testing.T) {
	for _, names := range [][]string{{"a"}, nil} {
		simulateSite(t, func(t *testing.T, site *gridSite) {
			site.start(grid.Config{Partitions: 4}, "a")
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			w, err := site.dial().WatchSpaces(ctx, names, grid.WatchOptions{})
			if err != nil {
				t.Fatal(err)
			}
			ended := make(chan error)
			go func() {
				for e, err := range w.Events(ctx) {
					if e.Entry.Key != nil {
						t.Errorf("watch of %v: %q of space %s", names, e.Entry.Key, e.Space)
					}
					if err != nil {
						ended <- err
					}
				}
			}()
			synctest.Wait()
			g := site.start(grid.Config{Partitions: 4})
			time.Sleep(5 * time.Second) // the watch connects again
			writeSeat(t, openSeats(t, g, "other"), "theirs")
			wantReplaced(t, fmt.Sprint("watch of ", names), <-ended)
		})
	}
}

// After a restore a handle goes on with the spaces of the copy, and does not mistake a new space
// for one that was created after the copy.
func TestHandleOutlivesARestore(t *testing.T) {
	site := newGridSite(t)
	site.start(grid.Config{Partitions: 4, Dir: t.TempDir()})
	client := site.dial()
	a := openSeats(t, client, "a")
	backup := site.backUp()
	late := openSeats(t, client, "late")
	for i := range 20 { // the client's control state gets far ahead of the copy's
		openSeats(t, client, fmt.Sprint("filler", i))
	}
	writeSeat(t, late, "lost")

	g := site.restore(backup, grid.Config{})
	writeSeat(t, a, "kept")
	wantEntries(t, g, "a", 1)
	if _, err := client.Describe(t.Context(), "late"); !errors.Is(err, grid.ErrNoSpace) {
		t.Errorf("a space that the copy lacks: %v", err)
	}
	openSeats(t, g, "other")
	_, err := late.Write(t.Context(), seat{ID: "stray"})
	wantReplaced(t, "a write to a space that the copy lacks", err)
	wantEntries(t, g, "other", 0)
}
