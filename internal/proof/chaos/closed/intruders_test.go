//go:build proof

package closed

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/network/access"
	"github.com/spacegrid/spacegrid/internal/network/wire"
	"github.com/spacegrid/spacegrid/internal/proof/binarytest"
)

// Kinds of requests that are meant for members.
const callPropose, callExport, raftHello = 32, 37, 1

// intruder is somebody at a member that has entries.
type intruder struct {
	*process
	ctx    context.Context
	dial   wire.Dialer
	owner  *grid.Grid
	writer *process // of that grid
	plain  wire.Dialer
}

var errNothing = errors.New("nothing came of it")

// intrusions each return nil if they succeed. In a closed grid they are tried without a login,
// and by a user with the rule that comes closest.
var intrusions = []struct {
	name, rule string
	try        func(*intruder) error
}{
	{"propose to the control group", "admin", func(x *intruder) error {
		return x.call(wire.PurposeRequests, callPropose, cluster.EncodeCommand(&cluster.CreateSpace{Definition: space.Definition{Name: "planted"}}))
	}},
	{"open a raft link as a member", "admin", func(x *intruder) error {
		return x.call(wire.PurposeControl, raftHello, wire.AppendString(nil, "m9"))
	}},
	{"export a partition", "admin", (*intruder).export},
	{"ship all data to a writer of its own", "operate", func(x *intruder) error {
		w := place(x.T)
		return x.feed(x.dial, x.peer, w.start(*released, "writer", "--dir", w.dir, "--listen", w.peer))
	}},
	{"learn which files there are", "operate", (*intruder).probeFile},
	{"have the store copied anywhere", "operate", func(x *intruder) error {
		return x.with(func(g *grid.Grid) error { return g.CopyStore(x.ctx, "m", filepath.Join(x.TempDir(), "copy")) })
	}},
	{"drop a space", "write:*", func(x *intruder) error {
		must(x, failure(x.owner.CreateSpace(x.ctx, space.Definition{Name: "orders"})))
		return x.with(func(g *grid.Grid) error { return g.DropSpace(x.ctx, "orders") })
	}},
	{"feed the grid's writer", "", func(x *intruder) error { return x.feed(x.plain, place(x.T).serve(*released).ready().peer, x.writer) }},
	{"learn another client's session", "read:*", (*intruder).session},
	{"have 20 MiB read without a name", "", func(x *intruder) error { return x.call(wire.PurposeRequests, wire.KindPing, make([]byte, 20<<20)) }},
	{"FLUSHALL", "", func(x *intruder) error { return x.redis("", nil).FlushAll(x.ctx).Err() }},
	{"make a member up in gossip", "", func(x *intruder) error {
		at := place(x.T)
		g, err := cluster.StartGossip(cluster.GossipConfig{Meta: cluster.Meta{Member: "ghost", Incarnation: 1, Peer: at.peer}, Bind: at.gossip})
		must(x, err)
		defer g.Close()
		return g.Join(x.ctx, []string{x.gossip})
	}},
	{"be admitted by mistake", "", func(x *intruder) error {
		place(x.T).serve(x.line[0], "--join", x.gossip)
		return x.await(func() bool { return x.owner.Router().Refresh(x.ctx) == nil && len(x.owner.Members()) > 1 })
	}},
}

func (x *intruder) await(holds func() bool) error {
	if end, _ := x.ctx.Deadline(); !within(time.Until(end), holds) {
		return errNothing
	}
	return nil
}

func (x *intruder) call(p wire.Purpose, kind uint8, body []byte) error {
	conn, err := wire.Connect(x.ctx, x.dial, x.peer, p, 24<<20)
	must(x, err)
	defer conn.Close()
	return failure(conn.Call(x.ctx, kind, body))
}

func (x *intruder) with(do func(*grid.Grid) error) error {
	g, err := grid.DialWith(x.ctx, x.dial, x.peer)
	if err != nil {
		return err
	}
	defer g.Close()
	return do(g)
}

func (x *intruder) export() error {
	conn, err := wire.Connect(x.ctx, x.dial, x.peer, wire.PurposeRequests, 0)
	must(x, err)
	defer conn.Close()
	stream, err := conn.Stream(x.ctx, callExport, []byte{byte(space.PartitionOf([]byte("a"), x.owner.Partitions()))})
	for item := []byte(nil); err == nil && !bytes.Contains(item, []byte("hidden")); {
		item, err = stream.Recv(x.ctx)
	}
	return err
}

// feed has the member at addr feed a writer.
func (x *intruder) feed(dial wire.Dialer, addr string, to *process) error {
	g, err := grid.DialWith(x.ctx, dial, addr)
	if err != nil {
		return err
	}
	defer g.Close()
	must(x, g.AddSink(x.Context(), grid.SinkDefinition{Name: "out", Kind: "writer", Config: "address: " + to.peer}))
	return g.FlushSink(x.ctx, "out")
}

func (x *intruder) probeFile() error {
	return x.with(func(g *grid.Grid) error {
		must(x, g.AddSink(x.ctx, grid.SinkDefinition{Name: "probe", Kind: "postgres", Config: "dsn: file:" + filepath.Join(x.TempDir(), "absent")}))
		var said []byte
		must(x, x.await(func() bool {
			said, _ = g.Inspect(x.ctx, "m", "sinks")
			return bytes.Contains(said, []byte("connection string"))
		}))
		if !bytes.Contains(said, []byte("no such file")) {
			return errNothing
		}
		return nil
	})
}

func (x *intruder) session() error {
	return x.with(func(g *grid.Grid) error {
		learned := errNothing
		from := []cluster.FollowFrom{{Partition: space.PartitionOf([]byte("a"), g.Partitions()), Now: true}}
		err := g.Router().Follow(x.ctx, cluster.FollowRequest{Space: 1, From: from}, func(it cluster.FollowItem) error {
			if len(it.Changes) == 0 {
				return write(x.ctx, x.owner, "a", "b", "c")
			}
			if it.Changes[0].Txn.Session != 0 {
				learned = nil
			}
			return io.EOF
		})
		if !errors.Is(err, io.EOF) {
			x.Fatalf("the watch has seen no change: %v", err)
		}
		return learned
	})
}

// What an intruder could do to the first release, it cannot do to a closed grid.
func TestIntruders(t *testing.T) {
	plain, _ := wire.TCPDialer("")
	old := intruder{process: place(t).serve(*released, "--name=m").ready(), writer: place(t), plain: plain}
	now := intruder{process: place(t).serve(binarytest.Path(t), "--name=m", "--secure").ready(), writer: place(t), plain: plain}
	old.owner, now.owner = old.handle(plain), now.handle(access.AdminDialer(now.dir))
	old.writer.start(*released, "writer", "--dir", old.writer.dir, "--listen", old.writer.peer)
	now.writer.start(binarytest.Path(t), "writer", "--dir", now.writer.dir, "--listen", now.writer.peer, now.invite("writer"))
	for _, g := range []*grid.Grid{old.owner, now.owner} {
		must(t, errors.Join(write(t.Context(), g, "a"), g.FlushSink(t.Context(), "store")))
	}
	var succeeded, refused float64
	for i, row := range intrusions {
		try := func(x intruder, dial wire.Dialer, patience time.Duration) error {
			ctx, cancel := context.WithTimeout(t.Context(), patience)
			defer cancel()
			x.ctx, x.dial = ctx, dial
			return row.try(&x)
		}
		began := time.Now()
		if err := try(old, plain, time.Minute); err != nil {
			t.Errorf("%s: fails on the release: %v", row.name, err)
			continue
		}
		succeeded++
		patience := 4*time.Second + 2*time.Since(began)
		err := try(now, plain, patience)
		if err != nil && row.rule != "" {
			err = try(now, now.user(fmt.Sprint("u", i), row.rule), patience)
		}
		if err == nil {
			t.Errorf("%s: succeeds", row.name)
			continue
		}
		refused++
		t.Logf("%s: %.110q", row.name, err)
	}
	// The writer was there all the time, for those who may.
	now.admin("sink add own --kind writer --config {\"address\":\"" + now.writer.peer + "\"}")
	now.admin("pump flush own")
	figure(t, "intrusions_into_release", succeeded)
	figure(t, "intrusions_refused", refused)
}
