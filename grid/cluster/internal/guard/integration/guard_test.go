package integration_test

import (
	"bytes"
	"cmp"
	"context"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/network/access"
	"github.com/spacegrid/spacegrid/internal/network/cert"
	"github.com/spacegrid/spacegrid/internal/network/wire"
	"github.com/spacegrid/spacegrid/internal/proof/accesstest"
	"github.com/spacegrid/spacegrid/internal/proof/groupstest"
)

// closed is three members of a closed grid, in virtual time.
type closed struct {
	*testing.T
	cluster *gridtest.Cluster
	root    *grid.Grid // the first member
	remote  bool
	roots   *x509.CertPool
	dial    wire.Dialer
}

// eachFace runs a test for users at a door of the last member, and for users at the member port.
func eachFace(t *testing.T, body func(*closed)) {
	for _, face := range []string{"door", "port"} {
		t.Run(face, func(t *testing.T) {
			c, dir := &closed{remote: face == "port", roots: x509.NewCertPool()}, t.TempDir()
			gridtest.Run(t, 3, func(t *testing.T, members *gridtest.Cluster) {
				ca, err := os.ReadFile(filepath.Join(dir, cert.AuthorityFile))
				must(t, err)
				c.roots.AppendCertsFromPEM(ca)
				c.T, c.cluster, c.root = t, members, members.Member(0)
				body(c)
			}, func(config *grid.Config) {
				config.Security, config.Partitions = &grid.Security{Certs: dir, NewAuthority: true}, 6
				config.Tune = func(n *cluster.NodeConfig) { c.dial = n.Network.Dial }
			}, groupstest.PerMember)
		})
	}
}

// user adds one, and returns the context and the handle of its requests.
func (c *closed) user(name, rules string) (context.Context, *grid.Grid) {
	token := accesstest.Add(c, c.root, name, rules)
	if c.remote {
		g, err := grid.DialWith(c.Context(), cert.LoginDialer(c.dial, c.roots, "", token), c.root.Node().Addr())
		must(c, err)
		c.Cleanup(func() { g.Close() })
		return c.Context(), g
	}
	g := c.cluster.Member(2)
	who, err := g.Gate().Login(c.Context(), "", token, access.Origin{})
	must(c, err)
	return access.With(c.Context(), who), g
}

func (c *closed) create(names ...string) {
	for _, name := range names {
		must(c, failure(c.root.CreateSpace(c.Context(), space.Definition{Name: name})))
	}
}

func (c *closed) is(err, want error) {
	c.Helper()
	if !errors.Is(err, want) {
		c.Errorf("%v, want %v", err, want)
	}
}

// write writes keys in one transaction.
func write(ctx context.Context, g *grid.Grid, name string, keys ...string) error {
	return g.Transact(ctx, func(tx *grid.Tx) (err error) {
		for _, key := range keys {
			err = errors.Join(err, tx.Write(name, grid.Entry{Key: []byte(key), Value: []byte("v")}))
		}
		return err
	})
}

func keysOf(ctx context.Context, g *grid.Grid, name string, o grid.QueryOptions) (keys []string) {
	for e, err := range g.Query(ctx, name, nil, o) {
		if err != nil {
			return []string{err.Error()}
		}
		keys = append(keys, string(e.Key))
	}
	slices.Sort(keys)
	return keys
}

// watchToEnd returns why a watch of a space has ended.
func watchToEnd(ctx context.Context, g *grid.Grid, name string) error {
	w, err := g.Watch(ctx, name, grid.WatchOptions{})
	if err != nil {
		return err
	}
	for _, err = range w.Events(ctx) {
	}
	return err
}

func later(f func() error) <-chan error {
	done := make(chan error, 1)
	go func() { done <- f() }()
	return done
}

// A right that goes ends the watches and waits that need it, at once, and no others. No entry is lost to them.
func TestRevocationEndsWhatNeedsTheRight(t *testing.T) {
	eachFace(t, func(c *closed) {
		c.create("jobs", "other")
		ctx, g := c.user("ann", "take:jobs take:other")
		wait := grid.TakeOptions{Wait: time.Minute}
		cut := []<-chan error{
			later(func() error { return watchToEnd(ctx, g, "jobs") }),
			later(func() error { return failure(g.Take(ctx, "jobs", "a", wait)) }),
			later(func() error { return failure(g.TakeMatch(ctx, "jobs", nil, wait)) }),
			later(func() error { return failure(g.ClaimMatch(ctx, "jobs", nil, grid.ClaimOptions{Wait: time.Minute})) }),
			later(func() error { return failure(g.ReadMatch(ctx, "jobs", nil, grid.ReadOptions{Wait: time.Minute})) }),
		}
		watch := later(func() error { return watchToEnd(ctx, g, "other") })
		take := later(func() error { return failure(g.Take(ctx, "other", "b", wait)) })
		time.Sleep(time.Second)

		began := time.Now()
		accesstest.Revoke(c, c.root, "ann", "take:jobs")
		for _, ended := range cut {
			c.is(<-ended, grid.ErrDenied)
		}
		if took := time.Since(began); took > time.Second {
			c.Errorf("it took %v", took)
		}
		time.Sleep(time.Second / 2)
		must(c, write(c.Context(), c.root, "jobs", "a"))
		must(c, failure(c.root.Take(c.Context(), "jobs", "a", grid.TakeOptions{})))
		must(c, write(c.Context(), c.root, "other", "a", "b"))
		must(c, <-take)
		must(c, failure(g.Take(ctx, "other", "a", wait))) // in the session of a wait that was cancelled

		accesstest.Do(c, c.root, access.Request{Verb: access.AlterUser, Name: "ann", Disabled: new(true)})
		c.is(<-watch, grid.ErrLogin)
		c.is(failure(g.Take(ctx, "other", "a", wait)), grid.ErrLogin)

		if c.remote { // a place in line outlives its client, but not its right
			ctx, g := c.user("bob", "take:jobs")
			left := later(func() error { return failure(g.Take(ctx, "jobs", "a", wait)) })
			time.Sleep(time.Second)
			g.Close()
			<-left
			accesstest.Revoke(c, c.root, "bob", "take:jobs")
			time.Sleep(time.Second)
			must(c, write(c.Context(), c.root, "jobs", "a"))
			must(c, failure(c.root.Take(c.Context(), "jobs", "a", grid.TakeOptions{})))
		}
	})
}

// A place in line goes with its right also when the leader that let it in is dead. Others keep theirs.
func TestWaiterIsDismissedByTheNextLeader(t *testing.T) {
	eachFace(t, func(c *closed) {
		if !c.remote {
			return // the waits of a door end with their callers
		}
		key := "k"
		for i := 0; c.cluster.Leader(key) != 1 && i < 1000; i++ { // the others are the operator's and the clients'
			key = fmt.Sprint("k", i)
			time.Sleep(time.Second / 10)
		}
		wait := func(user string) (*grid.Grid, <-chan error) {
			ctx, g := c.user(user, "take:default")
			defer time.Sleep(time.Second)
			return g, later(func() error { return failure(g.Take(ctx, "default", key, grid.TakeOptions{Wait: time.Minute})) })
		}
		ann, left := wait("ann")
		_, next := wait("bob")
		ann.Close()
		<-left
		c.cluster.Kill(c.cluster.Leader(key))
		accesstest.Revoke(c, c.root, "ann", "take:default")
		// A waiter without a caller takes nothing anyway, so count the waiters to see the dismissal.
		time.Sleep(5 * time.Second)
		if n := c.waiters(); n != 1 {
			c.Errorf("%d commands wait, want only bob's", n)
		}
		must(c, write(c.Context(), c.root, "default", key))
		must(c, <-next)
	})
}

// waiters returns the number of blocked commands in all partitions.
func (c *closed) waiters() (n int) {
	b, err := c.root.Node().Inspect(c.Context(), "partitions")
	must(c, err)
	var partitions []struct {
		Waiting int `json:"waiting"`
	}
	must(c, json.Unmarshal(b, &partitions))
	for _, p := range partitions {
		n += p.Waiting
	}
	return n
}

// What a client has prepared and holds back cannot be committed once a revocation has returned.
func TestRevocationOutlastsPreparedTransactions(t *testing.T) {
	eachFace(t, func(c *closed) {
		ctx, g := c.user("ann", "write:default")
		key, txn := []byte("k"), space.TxnID{Session: 7, Number: 1}
		do := func(ops ...space.Op) error {
			call := &cluster.Call{Partition: space.PartitionOf(key, g.Partitions()), Ops: ops}
			ops[0].Txn, ops[0].Home = txn, call.Partition
			g.Router().Do(ctx, []*cluster.Call{call})
			return cmp.Or(call.Err, call.Reply.Err())
		}
		must(c, do(space.Op{Code: space.OpPrepare, Target: uint64(10 * time.Minute)}, space.Op{Code: space.OpWrite, Space: 1, Key: key, Value: key}))
		accesstest.Revoke(c, c.root, "ann", "write:default")
		if do(space.Op{Code: space.OpFinish, Flags: space.FlagCommit}) == nil {
			c.Error("it is committed")
		}
		c.is(failure(c.root.Take(c.Context(), "default", "k", grid.TakeOptions{})), grid.ErrNotFound)
	})
}

// counter is a handler that writes where its callers may not.
type counter struct {
	g    *grid.Grid
	runs *atomic.Int32
}

func (h counter) Serve(ctx context.Context, tx *grid.Txn, _ []byte) ([]byte, error) {
	return []byte{byte(h.runs.Add(1))}, errors.Join(failure(h.g.Describe(ctx, "vault")), tx.Write("vault", grid.Entry{Key: []byte("k"), Value: []byte("v")}))
}

// Users who share a grid get at nothing of each other's, by whichever way round.
func TestUsersAreKeptApart(t *testing.T) {
	eachFace(t, func(c *closed) {
		c.create("jobs", "vault")
		accesstest.Hide(c, c.root, 1)
		ctx, g := c.user("ann", "write:default:mine:* own:jobs call:unit")

		// Transactions, searches, and watches of everything.
		mine := []string{"mine:1", "mine:2", "mine:3"}
		c.is(write(ctx, g, "default", "mine:4", "mine:5", "theirs"), grid.ErrDenied)
		must(c, write(ctx, g, "default", mine...))
		if keys := keysOf(ctx, g, "default", grid.QueryOptions{}); !slices.Equal(keys, mine) {
			c.Errorf("a query finds %q", keys)
		}
		c.watchEverything(ctx, g)
		if defs, _ := g.Spaces(ctx); len(defs) != 2 || c.remote && control.Access(g.Router().State()) != "" {
			c.Errorf("it knows the users, or the spaces %v", defs)
		}

		// The token of a claim, under the name of another space; dead letters into another space.
		must(c, write(c.Context(), c.root, "vault", "k"))
		claim, err := c.root.Claim(c.Context(), "vault", "k", grid.ClaimOptions{})
		must(c, err)
		c.is(g.Ack(ctx, "jobs", []byte("k"), claim.Token), grid.ErrFenced)
		must(c, claim.Ack(c.Context()))
		c.is(failure(g.AlterSpace(ctx, "jobs", grid.Alteration{DeadLetter: new("default")})), grid.ErrDenied)

		// Request ids.
		var runs atomic.Int32
		for i := range 3 {
			must(c, c.cluster.Member(i).Handle("unit", "h", counter{c.cluster.Member(i), &runs}))
		}
		call := func(ctx context.Context, g *grid.Grid) byte {
			answer, err := g.CallOnce(ctx, "order-1", "unit", "h", []byte("k"), nil)
			must(c, err)
			return answer[0]
		}
		ann, bob, member := call(ctx, g), call(c.user("bob", "call:* write:*")), call(c.Context(), c.root)
		if ann == bob || bob == member || call(ctx, g) != ann || call(c.user("worker", "call:unit own:spacegrid.*")) != member {
			c.Errorf("the answers to one id: ann %d, bob %d, the member %d, after %d runs", ann, bob, member, runs.Load())
		}

		// Calls that travel together.
		var callers sync.WaitGroup
		for i := range 64 {
			callers.Go(func() {
				key, want := fmt.Sprint([]string{"mine:x", "theirs"}[i%2], i), []error{grid.ErrNotFound, grid.ErrDenied}[i%2]
				c.is(failure(g.Take(ctx, "default", key, grid.TakeOptions{})), want)
				b := g.NewBatch()
				b.Get(1, []byte(key))
				c.is(cmp.Or(g.Run(ctx, b), failure(b.Result(0))), want)
			})
		}
		callers.Wait()
	})
}

// watchEverything expects a snapshot of three entries and three changes, which name no session.
func (c *closed) watchEverything(ctx context.Context, g *grid.Grid) {
	follow := g.Router().Follow
	if !c.remote {
		follow = g.Node().Guard().Follow
	}
	var req rpc.FollowRequest
	for p := range g.Partitions() {
		req.From = append(req.From, rpc.FollowFrom{Partition: space.PartitionID(p)})
	}
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	var seen []string
	done := later(func() error {
		return follow(ctx, req, func(it rpc.FollowItem) error {
			for _, e := range it.Entries {
				seen = append(seen, string(e.Key))
			}
			for _, x := range it.Changes {
				if x.Op != space.Defined || bytes.Contains(x.Value, []byte("secret")) {
					seen = append(seen, fmt.Sprint(string(x.Key), x.Txn))
				}
			}
			return nil
		})
	})
	time.Sleep(time.Second / 2)
	accesstest.Hide(c, c.root, 2)
	must(c, write(c.Context(), c.root, "default", "mine:1", "mine:2", "mine:3", "theirs"))
	<-done
	if slices.Sort(seen); fmt.Sprint(seen) != "[mine:1 mine:1{0 0} mine:2 mine:2{0 0} mine:3 mine:3{0 0}]" {
		c.Errorf("a watch sees %q", seen)
	}
}

// A member that cannot hear of changes has stopped serving data when a revocation returns. It can
// still be looked at, and is named.
func TestMemberThatIsCutOffStopsServing(t *testing.T) {
	eachFace(t, func(c *closed) {
		ctx, g := c.user("ann", "read:default monitor")
		svc, err := g.Router().Member(ctx, "m3")
		if !c.remote {
			svc, err = g.Node().Guard().Member(ctx, "m3")
		}
		must(c, err)
		read := func() error {
			return failure(svc.Read(ctx, g.Router().State().Table[0], rpc.Local, []rpc.Get{{Space: 1, Key: []byte("k")}}))
		}
		must(c, read())
		c.cluster.Isolate(2)
		a := accesstest.Do(c, c.root, access.Request{Verb: access.AlterUser, Name: "ann", Revoke: accesstest.Rules(c, "read:default")})
		if !slices.Equal(a.Unreached, []string{"m3"}) {
			c.Errorf("not reached: %v", a.Unreached)
		}
		c.is(read(), grid.ErrUnavailable)
		must(c, failure(svc.Inspect(ctx, "members")))
		c.cluster.Heal()
		c.cluster.Await("the member has the new rules", func() bool { return errors.Is(read(), grid.ErrDenied) })
	})
}

// A member speaks raft under the name in its certificate, and no other.
func TestMemberKeepsToItsName(t *testing.T) {
	const hello = 1
	g, _ := accesstest.Open(t, grid.Config{Name: "m1", Listen: "127.0.0.1:0", Gossip: "127.0.0.1:0"})
	for _, name := range []string{"m1", "m2"} {
		conn, err := wire.Connect(t.Context(), g.Gate().Certs().Dialer(cert.Member), g.Node().Addr(), wire.PurposeControl, 0)
		must(t, err)
		if _, err := conn.Call(t.Context(), hello, wire.AppendString(nil, name)); (err == nil) != (name == "m1") {
			t.Errorf("as %s: %v", name, err)
		}
		conn.Close()
	}
}

// Pages out of the store end at keys that the user may see.
func TestArchiveShowsNoHiddenKey(t *testing.T) {
	g, _ := accesstest.Open(t, grid.Config{Dir: t.TempDir()})
	def, err := g.AlterSpace(t.Context(), "default", grid.Alteration{MemoryLimit: new(int64(64 << 20))})
	must(t, err)
	must(t, write(t.Context(), g, "default", "a{x}", "mine:{x}1", "mine:{x}2", "theirs{x}"))
	who, err := g.Gate().Login(t.Context(), "", accesstest.Add(t, g, "ann", "read:default:mine:*"), access.Origin{})
	must(t, err)
	q := rpc.Browse{Space: def.ID, Partition: space.PartitionOf([]byte("x"), g.Partitions()), Limit: 1}
	for _, want := range []string{"mine:{x}1", "mine:{x}2", ""} {
		b, err := g.Node().Guard().Browse(access.With(t.Context(), who), rpc.Linearizable, q)
		if err != nil || string(b.Next) != want || len(b.Entries) != min(len(want), 1) {
			t.Fatalf("%+v, %v; want %q", b, err, want)
		}
		q.Behind, q.Since = b.Next, b.Since
	}
}
