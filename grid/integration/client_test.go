package integration_test

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/client"
	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/grid/space/predicate"
	"github.com/spacegrid/spacegrid/internal/proof/accesstest"
	"github.com/spacegrid/spacegrid/internal/proof/groupstest"
	"github.com/spacegrid/spacegrid/processingunit"
)

type pricedSeat struct {
	ID    string `grid:"id,key"`
	Row   int    `grid:"row,index"`
	Price int    `grid:"price,ordered"`
	Buyer string `grid:"buyer,omitempty"`
}

// seats has the methods that both packages give a space, with the same signatures.
//
//nolint:interfacebloat // it is the whole of client.Space
type seats interface {
	Write(context.Context, pricedSeat, ...grid.WriteOption) (grid.Version, error)
	Read(context.Context, any) (pricedSeat, error)
	ReadVersion(context.Context, any) (pricedSeat, grid.Version, error)
	Update(context.Context, any, func(*pricedSeat) error) error
	UpdateWith(context.Context, any, func(*pricedSeat) error, ...grid.WriteOption) error
	Change(context.Context, any, ...grid.ChangePart) (grid.Changed[pricedSeat], error)
	ChangeMatch(context.Context, grid.Filter, int, ...grid.ChangePart) ([]grid.Changed[pricedSeat], error)
	Renew(context.Context, any, time.Duration, ...grid.WriteOption) (grid.Version, error)
	Delete(context.Context, any) (bool, error)
	Take(context.Context, any, ...grid.WriteOption) (pricedSeat, error)
	TakeMatch(context.Context, grid.Filter, ...grid.WriteOption) (pricedSeat, error)
	Query(context.Context, grid.Filter) iter.Seq2[pricedSeat, error]
	QueryWith(context.Context, grid.Filter, grid.QueryOptions) iter.Seq2[pricedSeat, error]
	QueryPage(context.Context, grid.Filter, grid.QueryOptions) (grid.Page[pricedSeat], error)
	Count(context.Context, grid.Filter) (int64, error)
}

// conn is a connection of either package.
type conn struct {
	watch func(context.Context, string, grid.WatchOptions) (*grid.Watcher, error)
	call  func(ctx context.Context, unit, handler string, key, request []byte) ([]byte, error)
	close func() error
	open  func(ctx context.Context, name string) (seats, error)
	sell  func(ctx context.Context, id string, s pricedSeat) (pricedSeat, error) // without an id if it is empty
	quote func(ctx context.Context, id string, row int) (string, error)
}

type dialer = func(context.Context, string) (net.Conn, error)

var (
	sell    = client.Method[pricedSeat, pricedSeat]{Unit: "hall", Name: "sell"}
	quote   = client.Service[int, string]{Unit: "hall", Name: "quote", Idempotent: true}
	errSold = &client.HandlerError{Code: "sold"}
)

var packages = []struct {
	name string
	dial func(context.Context, dialer, ...string) (conn, error)
}{
	{"grid", func(ctx context.Context, dial dialer, addrs ...string) (conn, error) {
		g, err := grid.DialWith(ctx, dial, addrs...)
		return conn{
			g.Watch, g.Call, g.Close,
			func(ctx context.Context, name string) (seats, error) { return grid.OpenSpace[pricedSeat](ctx, g, name) },
			either(g, processingunit.Method[pricedSeat, pricedSeat](sell).Call, processingunit.Method[pricedSeat, pricedSeat](sell).CallOnce),
			either(g, processingunit.Service[int, string](quote).Call, processingunit.Service[int, string](quote).CallOnce),
		}, err
	}},
	{"client", func(ctx context.Context, dial dialer, addrs ...string) (conn, error) {
		g, err := client.DialWith(ctx, dial, addrs...)
		return conn{
			g.Watch, g.Call, g.Close,
			func(ctx context.Context, name string) (seats, error) {
				return client.OpenSpace[pricedSeat](ctx, g, name)
			},
			either(g, sell.Call, sell.CallOnce), either(g, quote.Call, quote.CallOnce),
		}, err
	}},
}

func either[G, Q, R any](g G, call func(context.Context, G, Q) (R, error), once func(context.Context, G, string, Q) (R, error)) func(context.Context, string, Q) (R, error) {
	return func(ctx context.Context, id string, q Q) (R, error) {
		if id == "" {
			return call(ctx, g, q)
		}
		return once(ctx, g, id, q)
	}
}

func newHall() *processingunit.Unit {
	u := processingunit.New("hall")
	sold := processingunit.Space[pricedSeat](u, "sold")
	processingunit.Method[pricedSeat, pricedSeat](sell).Handle(u, func(_ context.Context, tx *grid.Tx, s pricedSeat) (pricedSeat, error) {
		if _, err := sold.In(tx).Read(s.ID); err == nil {
			return s, processingunit.Refusal("sold")
		}
		return s, sold.In(tx).Write(s)
	})
	processingunit.Service[int, string](quote).Handle(u, func(ctx context.Context, row int) (string, error) {
		return fmt.Sprint(10*row, " ", strings.HasSuffix(processingunit.RequestID(ctx), "q1")), nil
	})
	return u
}

// run is one case on one connection, with a space of its own that holds the seats s0 to s19.
type run struct {
	conn
	t      *testing.T
	name   string
	s      seats
	member *grid.Grid
}

func (r *run) is(err, want error) {
	r.t.Helper()
	if !errors.Is(err, want) {
		r.t.Errorf("%s: error %v, want %v", r.name, err, want)
	}
}

// got checks a result and its error as text.
func (r *run) got(results ...any) func(want string) {
	return func(want string) {
		r.t.Helper()
		if text := strings.TrimSpace(fmt.Sprintln(results...)); text != want {
			r.t.Errorf("%s: got %s, want %s", r.name, text, want)
		}
	}
}

func ids(found iter.Seq2[pricedSeat, error]) (list []string, err error) {
	for s, err := range found {
		if err != nil {
			return nil, err
		}
		list = append(list, s.ID)
	}
	slices.Sort(list)
	return list, nil
}

var cases = []struct {
	name string
	run  func(context.Context, *run)
}{
	{"write", func(ctx context.Context, r *run) {
		s, version, err := r.s.ReadVersion(ctx, "s1")
		r.got(s, err)("{s1 1 10 } <nil>")
		r.is(errOf(r.s.Write(ctx, s, client.IfAbsent())), client.ErrExists)
		r.is(errOf(r.s.Write(ctx, s, client.IfVersion(version))), nil)
		r.is(errOf(r.s.Write(ctx, s, client.IfVersion(version))), client.ErrConflict)
		r.got(r.s.Delete(ctx, "s1"))("true <nil>")
		r.got(r.s.Delete(ctx, "s1"))("false <nil>")
		r.is(errOf(r.s.Read(ctx, "s1")), client.ErrNotFound)
		r.is(errOf(r.s.Read(ctx, 1.5)), client.ErrInvalid)
		r.is(errOf(r.s.Read(ctx, strings.Repeat("k", 2000))), client.ErrTooLarge)
		r.is(errOf(r.s.Write(ctx, pricedSeat{})), client.ErrInvalid)
	}},
	{"lease", func(ctx context.Context, r *run) {
		r.is(errOf(r.s.Renew(ctx, "s1", time.Hour)), nil)
		c, err := r.s.Change(ctx, "s2", client.Set("price", 10), client.RenewLease(time.Hour))
		r.got(c.Value, err)("{s2 2 10 } <nil>")
		r.is(errOf(r.s.Write(ctx, c.Value, client.IfVersion(c.Version), client.KeepLease())), nil)
		r.is(errOf(r.s.Change(ctx, "s2", client.Add("price", -11).Min(0), client.RenewLease(time.Hour))), client.ErrRange)
		r.is(r.s.UpdateWith(ctx, "s1", func(*pricedSeat) error { return nil }, client.KeepLease()), nil)
		for e, err := range r.member.Query(ctx, r.name, grid.Template{"price": 10}, grid.QueryOptions{}) {
			r.got(e.Deadline != 0, err)("true <nil>")
		}
		r.is(errOf(r.s.Renew(ctx, "none", time.Hour)), client.ErrNotFound)
		r.is(r.s.UpdateWith(ctx, "s1", nil, client.IfAbsent()), client.ErrInvalid)
	}},
	{"change", func(ctx context.Context, r *run) {
		c, err := r.s.Change(ctx, "s1", client.If("buyer is null"), client.Set("buyer", "ann"), client.Add("price", 5))
		r.got(c.Value, c.Fields, err)("{s1 1 15 ann} 1 <nil>")
		r.is(errOf(r.s.Change(ctx, "s1", client.If("buyer is null"), client.Set("buyer", "bob"))), client.ErrUnmet)
		r.is(errOf(r.s.Change(ctx, "s1", client.Add("price", -16).Min(0))), client.ErrRange)
		r.is(errOf(r.s.Change(ctx, "s1", client.Set("price", "dear"))), client.ErrInvalid)
		c, err = r.s.Change(ctx, "new", client.OrCreate(), client.Set("row", 9))
		r.got(c.Value, err)("{new 9 0 } <nil>")
		changed, err := r.s.ChangeMatch(ctx, client.Template{"row": 2}, 100, client.Set("buyer", "cy"))
		r.got(len(changed), err)("5 <nil>")
		r.is(errOf(r.s.ChangeMatch(ctx, client.Template{"row": 7}, 1, client.Set("buyer", "cy"))), client.ErrNotFound)
	}},
	{"update", func(ctx context.Context, r *run) {
		r.is(errOf(r.member.Change(ctx, r.name, "s0", grid.Set("coupon", "x"))), nil)
		var wg sync.WaitGroup
		for range 4 {
			wg.Go(func() { r.is(r.s.Update(ctx, "s0", func(s *pricedSeat) error { s.Price++; return nil }), nil) })
		}
		wg.Wait()
		r.got(r.member.Count(ctx, r.name, grid.Template{"price": 4, "coupon": "x"}))("1 <nil>")
	}},
	{"definition", func(ctx context.Context, r *run) {
		fields := []space.Field{{Path: "buyer", Type: predicate.Int}}
		r.is(errOf(r.member.CreateSpace(ctx, space.Definition{Name: r.name + "2", Shape: space.ShapeFields, Key: "id", Fields: append(fields,
			space.Field{Path: "id", Type: predicate.String}, space.Field{Path: "row", Type: predicate.Int}, space.Field{Path: "price", Type: predicate.Int})})), nil)
		s, err := r.open(ctx, r.name+"2")
		accesstest.Must(r.t, err)
		r.is(errOf(s.Write(ctx, pricedSeat{ID: "a", Buyer: "ann"})), client.ErrInvalid)
		r.is(errOf(s.Change(ctx, "a", client.OrCreate(), client.Set("buyer", "ann"))), client.ErrInvalid)
		r.is(errOf(r.member.CreateSpace(ctx, space.Definition{Name: r.name + "3", Key: "other"})), nil)
		r.is(errOf(r.open(ctx, r.name+"3")), client.ErrSpaceConflict)
		r.is(errOf(r.member.CreateSpace(ctx, space.Definition{Name: r.name + "4", Key: "id", Routing: "buyer"})), nil)
		s, err = r.open(ctx, r.name+"4")
		accesstest.Must(r.t, err)
		r.is(errOf(s.Write(ctx, pricedSeat{ID: "a", Buyer: "ann"})), nil)
		r.got(s.Read(ctx, client.RoutedKey{Routing: "ann", Key: "a"}))("{a 0 0 ann} <nil>")
		r.got(strings.Contains(fmt.Sprint(errOf(s.Read(ctx, "a"))), "buyer"))("true") // the hint names the routing field
	}},
	{"query", func(ctx context.Context, r *run) {
		cheap := client.Where("price < ?", 30)
		r.got(ids(r.s.Query(ctx, cheap)))("[s0 s1 s2] <nil>")
		r.got(ids(r.s.QueryWith(ctx, cheap.And(client.Template{"row": 1}), client.QueryOptions{Consistent: true})))("[s1] <nil>")
		some, err := ids(r.s.QueryWith(ctx, nil, client.QueryOptions{Limit: 7}))
		r.got(len(some), err)("7 <nil>")
		r.got(r.s.Count(ctx, cheap))("3 <nil>")
		r.got(r.s.Count(ctx, nil))("20 <nil>")
		r.is(errOf(ids(r.s.Query(ctx, client.Where("prize < 1")))), client.ErrInvalid)
		r.is(errOf(r.s.Count(ctx, client.Where("price <"))), client.ErrInvalid)
	}},
	{"order", func(ctx context.Context, r *run) {
		o := client.QueryOptions{OrderBy: "-price", Limit: 2}
		page, err := r.s.QueryPage(ctx, nil, o)
		r.got(page.Values, err)("[{s19 3 190 } {s18 2 180 }] <nil>")
		o.After = page.Next
		r.got(ids(r.s.QueryWith(ctx, nil, o)))("[s16 s17] <nil>")
	}},
	{"take", func(ctx context.Context, r *run) {
		r.got(r.s.Take(ctx, "s1"))("{s1 1 10 } <nil>")
		r.is(errOf(r.s.Take(ctx, "s1")), client.ErrNotFound)
		r.got(r.s.TakeMatch(ctx, client.Where("price = 70")))("{s7 3 70 } <nil>")
		var wg sync.WaitGroup
		wg.Go(func() {
			r.got(r.s.TakeMatch(ctx, client.Template{"row": 9}, client.Wait(time.Minute)))("{late 9 0 } <nil>")
		})
		time.Sleep(10 * time.Millisecond)
		r.is(errOf(r.s.Write(ctx, pricedSeat{ID: "late", Row: 9})), nil)
		wg.Wait()
		r.is(errOf(r.member.Change(ctx, r.name, "s2", grid.Set("row", "two"))), nil)
		_, unfit := errors.AsType[*client.UnfitError](errOf(r.s.Take(ctx, "s2")))
		r.got(unfit)("true")
	}},
	{"watch", func(ctx context.Context, r *run) {
		o := client.WatchOptions{Where: client.Where("price < 20"), Consistent: true}
		var seen []string
		for _, last := range []client.EventKind{client.SnapshotEnd, client.Unmatched} {
			w, err := r.watch(ctx, r.name, o)
			accesstest.Must(r.t, err)
			for e, err := range w.Events(ctx) {
				accesstest.Must(r.t, err)
				if s := (pricedSeat{}); e.Entry.Value != nil {
					r.is(client.Unmarshal(e.Entry.Value, &s), nil)
					seen = append(seen, fmt.Sprint(s.ID, "=", s.Price))
				}
				if e.Kind == last {
					break
				}
			}
			o.From = w.Cursor()
			r.is(errOf(r.s.Change(ctx, "s1", client.Set("price", 99))), nil)
		}
		slices.Sort(seen)
		r.got(seen)("[s0=0 s1=10 s1=99]")
		r.is(errOf(r.watch(ctx, "missing", o)), client.ErrNoSpace)
	}},
	{"call", func(ctx context.Context, r *run) {
		for range 2 {
			r.got(r.sell(ctx, "once", pricedSeat{ID: r.name, Buyer: "ann"}))("{" + r.name + " 0 0 ann} <nil>")
		}
		r.is(errOf(r.sell(ctx, "", pricedSeat{ID: r.name})), errSold)
		r.got(r.quote(ctx, "", 3))("30 false <nil>")
		r.got(r.quote(ctx, "q1", 3))("30 true <nil>")
		r.is(errOf(r.call(ctx, "hall", "burn", []byte("k"), nil)), client.ErrUnknownHandler)
		r.is(errOf(r.call(ctx, "hall", "burn", nil, nil)), client.ErrUnknownHandler)
	}},
}

// startRun opens a space for a case, and fills it.
func startRun(t *testing.T, c conn, member *grid.Grid, name string) *run {
	t.Helper()
	s, err := c.open(t.Context(), name)
	accesstest.Must(t, err)
	for i := range 20 {
		accesstest.Must(t, errOf(s.Write(t.Context(), pricedSeat{ID: fmt.Sprint("s", i), Row: i % 4, Price: 10 * i})))
	}
	return &run{c, t, name, s, member}
}

// runCases runs every case, and closes the connection.
func runCases(t *testing.T, c conn, member *grid.Grid, prefix string) {
	t.Helper()
	var r *run
	for _, x := range cases {
		r = startRun(t, c, member, prefix+"-"+x.name)
		x.run(t.Context(), r)
	}
	r.got(c.close(), c.close())("<nil> <nil>")
	r.is(errOf(r.s.Read(t.Context(), "s1")), client.ErrClosed)
	r.is(errOf(r.s.Write(t.Context(), pricedSeat{ID: "s1"})), client.ErrClosed)
	r.is(errOf(r.s.Count(t.Context(), nil)), client.ErrClosed)
	r.is(errOf(r.quote(t.Context(), "", 1)), client.ErrClosed)
}

// Both packages behave alike on three members. Changes and a watch go on through the death of a leader,
// exactly once, and afterwards everything works as before.
func TestBothClientsOnThreeMembers(t *testing.T) {
	var dial dialer // from the host of the first member, which stays alive
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		ctx := t.Context()
		c.Deploy(newHall)
		hot := 0
		for c.Leader(fmt.Sprint("s", hot)) == 0 {
			hot++
		}
		key := fmt.Sprint("s", hot)
		var survivors []*run
		var wg sync.WaitGroup
		for _, p := range packages {
			healthy, err := p.dial(ctx, dial, "m2:1", "m3:1")
			accesstest.Must(t, err)
			runCases(t, healthy, c.Member(0), p.name)
			survivor, err := p.dial(ctx, dial, "m2:1", "m3:1")
			accesstest.Must(t, err)
			survivors = append(survivors, startRun(t, survivor, c.Member(0), p.name+"-failover"))
		}
		for _, r := range survivors {
			wg.Go(func() { countThroughFailover(ctx, r, key) })
		}
		time.Sleep(500 * time.Millisecond)
		c.Kill(c.Leader(key))
		wg.Wait()
		for _, r := range survivors {
			runCases(t, r.conn, r.member, r.name)
		}
	}, gridtest.WithConfig(func(c *grid.Config) {
		c.Tune = func(n *cluster.NodeConfig) {
			if dial == nil {
				dial = n.Network.Dial
			}
		}
	}), groupstest.PerMember)
}

// countThroughFailover raises a counter for a second, and expects a watch to see each step once.
func countThroughFailover(ctx context.Context, r *run, key string) {
	const steps = 20
	r.is(errOf(r.s.Write(ctx, pricedSeat{ID: key})), nil)
	w, err := r.watch(ctx, r.name, client.WatchOptions{})
	r.is(err, nil)
	var wg sync.WaitGroup
	defer wg.Wait()
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	seen := 0
	for e, err := range w.Events(ctx) {
		r.is(err, nil)
		switch e.Kind {
		case client.SnapshotEnd:
			wg.Go(func() {
				for i := range steps {
					c, err := r.s.Change(context.WithoutCancel(ctx), key, client.Add("price", 1))
					r.got(c.Value.Price, err)(fmt.Sprint(i+1, " <nil>"))
					time.Sleep(time.Second / steps)
				}
			})
		case client.Updated:
			seen++
			r.got(e.Entry.Field("price"))(fmt.Sprint(seen, " true"))
		}
		if seen == steps {
			return
		}
	}
}

// Both packages behave alike over TLS, and get no more than their user's rules allow.
func TestBothClientsInASecuredGrid(t *testing.T) {
	ctx := t.Context()
	member, ca := accesstest.Open(t, grid.Config{Listen: "127.0.0.1:0", Gossip: "127.0.0.1:0", Units: []string{"hall"}})
	accesstest.Must(t, newHall().Deploy(ctx, member))
	addr := member.Node().Addr()
	admin, reader := accesstest.Add(t, member, "root", "admin"), accesstest.Add(t, member, "ann", "read:grid-write read:client-write")
	for _, p := range packages {
		c, err := p.dial(ctx, client.Login{CAFile: ca, Token: admin}.Dial, addr)
		accesstest.Must(t, err)
		runCases(t, c, member, p.name)

		c, err = p.dial(ctx, client.Login{CAFile: ca, Token: reader}.Dial, addr)
		accesstest.Must(t, err)
		r := &run{conn: c, t: t, name: p.name + "-write"}
		r.s, err = c.open(ctx, r.name)
		accesstest.Must(t, err)
		r.got(r.s.Read(ctx, "s2"))("{s2 2 20 } <nil>")
		r.is(errOf(r.s.Write(ctx, pricedSeat{ID: "s2"})), client.ErrDenied)
		r.is(errOf(r.s.TakeMatch(ctx, client.Template{"row": 2})), client.ErrDenied)
		r.is(errOf(r.sell(ctx, "", pricedSeat{ID: "s2"})), client.ErrDenied)
		r.is(errOf(r.quote(ctx, "", 1)), client.ErrDenied)
		r.is(errOf(r.watch(ctx, p.name+"-take", client.WatchOptions{})), client.ErrNoSpace)
		r.is(c.close(), nil)

		r.is(errOf(p.dial(ctx, client.Login{CAFile: ca, Token: "wrong"}.Dial, addr)), client.ErrLogin)
	}
	if _, err := client.Dial(ctx, addr); !errors.Is(err, client.ErrLogin) {
		t.Errorf("without a login: %v", err)
	}
}
