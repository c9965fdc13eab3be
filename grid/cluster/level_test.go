package cluster

import (
	"bytes"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"log/slog"
	"reflect"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/group"
	"github.com/spacegrid/spacegrid/grid/cluster/internal/membership"
	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/replica"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
)

// startEarly has members of version 0.1.0-dev form the cluster, and starts them again with this
// program.
func (g *rig) startEarly(names ...string) {
	g.t.Helper()
	g.cfg.first = true
	g.start(names...)
	g.ready()
	g.eventually("the early cluster is whole", g.whole)
	g.cfg.first = false
	for _, name := range names {
		g.crash(name)
		g.start(name)
		g.ready()
	}
	g.eventually("the cluster is whole", g.whole)
}

// raiseTo raises a cluster to a level, which need not be the newest. Like an upgrade, it retries if
// the control state changed concurrently.
func (g *rig) raiseTo(level space.Level) {
	g.t.Helper()
	g.eventually("the level is decided", func() bool {
		n := g.nodes[g.controlLeader()]
		reply, err := n.Decide(g.t.Context(), &RaiseLevel{Level: level, Version: n.Cluster.State().Version})
		if err != nil || reply.Code != OK && reply.Code != CodeConflict {
			g.t.Fatal(reply, err)
		}
		return reply.Code == OK
	})
	g.eventually("it is at its level", func() bool { return g.levels(level) })
}

// A new cluster starts at the newest level that all its members support, and no older program can
// be started on their data. Members that join later must support the level.
func TestNewClusterBeginsAtTheNewestLevel(t *testing.T) {
	for _, early := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			g := newRig(t, 3, NodeConfig{Dir: "data", Partitions: 4})
			g.cfg.first = early
			g.start("b")
			g.cfg.first = false
			g.start("a", "c")
			g.ready()
			g.eventually("the cluster is whole", g.whole)
			want := space.NewestLevel
			if early {
				want = space.LevelFirst
			}
			g.eventually("everything is at its level", func() bool { return g.levels(want) })
			for _, n := range g.nodes {
				if n.ControlRaft.Status().Snapshot == 0 {
					t.Errorf("%s has not written the level down", n.ID)
				}
			}
		})
	}
}

// An upgrade finishes once every member is reachable and supports the level. Until then, the reply
// names the members that block it.
func TestAnUpgradeIsFinishedWhenAllMembersKnowTheLevel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newRig(t, 3, NodeConfig{Dir: "data"})
		g.cfg.first = true
		g.start("b", "c")
		g.cfg.first = false
		g.start("a")
		g.ready()
		g.eventually("the cluster is whole", g.whole)
		finish := func(by string, want Code, heldBy ...MemberID) Reply {
			t.Helper()
			reply, err := g.nodes[by].Control(t.Context(), &RaiseLevel{})
			if err != nil || reply.Code != want {
				t.Fatalf("%s finishes: %+v, %v", by, reply, err)
			}
			var v membership.UpgradeView
			if g.inspect(by, "upgrade", &v); !slices.Equal(v.HeldBy, heldBy) {
				t.Fatalf("%s says: %+v, want it held by %v", by, v, heldBy)
			}
			for _, m := range heldBy {
				if !strings.Contains(reply.Detail, "member "+string(m)) {
					t.Errorf("%s is not named: %s", m, reply.Detail)
				}
			}
			return reply
		}
		finish("a", CodeNotUpgraded, "b", "c")
		g.crash("b")
		finish("a", CodeNotUpgraded, "b", "c")
		g.start("b")
		g.ready()
		finish("a", CodeNotUpgraded, "c")
		g.crash("c")
		finish("b", CodeNotUpgraded, "c")
		g.start("c")
		g.ready()
		before := g.nodes["a"].ControlRaft.Applied()
		raised := finish("c", OK)
		for _, n := range g.nodes {
			digest, err := n.AnswerPeer(t.Context(), rpc.CallControlDigest, nil)
			made, _ := binary.Uvarint(digest) // the entry that made the state
			if n.Cluster.State().Version != raised.Version {
				made = before + 1 // the new start of c was agreed on after the level
			}
			if covered := n.ControlRaft.Status().Snapshot; err != nil || covered < made {
				t.Errorf("%s has a snapshot of entry %d, and the level was raised by %d: an earlier program could start (%v)", n.ID, covered, made, err)
			}
		}
		finish("a", OK) // once more
	})
}

// A feature is rejected before it is proposed while the cluster is below its level. A client of
// version 0.1.0-dev gets definitions without the fields that it cannot read.
func TestWhatALevelAllowsNeedsIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newRig(t, 2, NodeConfig{Dir: "data", Partitions: 4})
		g.startEarly("a", "b")
		create := &CreateSpace{Definition: space.Definition{Name: "later", Extra: []byte{7, 1, 9}}}
		for _, n := range g.nodes {
			applied := n.ControlRaft.Applied()
			reply, err := n.Control(t.Context(), create)
			if err != nil || !errors.Is(reply.Err(), ErrLevel) || !strings.Contains(reply.Err().Error(), "spacegrid upgrade status") || n.ControlRaft.Applied() != applied {
				t.Errorf("%s: %v, %v", n.ID, reply.Err(), err)
			}
		}
		if reply, err := g.nodes["a"].Control(t.Context(), &RaiseLevel{}); err != nil || reply.Code != OK {
			t.Fatalf("%+v, %v", reply, err)
		}
		reply, err := g.nodes["b"].Control(t.Context(), create)
		if err != nil || reply.Code != OK {
			t.Fatalf("at its level: %v, %v", reply.Err(), err)
		}
		for _, n := range g.nodes {
			g.eventually("the partitions know the space", func() bool {
				for _, group := range n.Cluster.State().Groups {
					for _, p := range n.replicaOf(group.ID).FSM.All() {
						defs := p.Definitions()
						if last := defs[len(defs)-1]; last.ID != reply.Space || !bytes.Equal(last.Extra, create.Definition.Extra) {
							return false
						}
					}
				}
				return true
			})
		}
		seen, _ := control.AtLevel(g.nodes["a"].Cluster.State(), space.LevelFirst).SpaceByID(reply.Space)
		if seen == nil || seen.Extra != nil {
			t.Errorf("an early client sees %+v", seen)
		}
	})
}

// levels reports whether the control state and every partition of every member are at a level.
func (g *rig) levels(want space.Level) bool {
	for _, n := range g.nodes {
		if n.Cluster.State().Level != want {
			return false
		}
		for _, group := range n.Cluster.State().Groups {
			h := n.replicaOf(group.ID)
			if h == nil || h.FSM.Loading.Load() {
				return false
			}
			for _, p := range h.FSM.All() {
				if p.Level() != want {
					return false
				}
			}
		}
	}
	return true
}

// The level rises under load without a difference between replicas, and the members come back
// to it from their logs.
func TestLevelRisesUnderLoad(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newRig(t, 3, NodeConfig{Dir: "data"})
		g.startEarly("a", "b", "c")
		c := g.count(defaultSpace(t, g.nodes["a"].Router()), 6, time.Minute)
		time.Sleep(time.Second)
		if !g.levels(space.LevelFirst) {
			t.Error("the cluster is not at the level of those who have formed it")
		}
		if reply, err := g.nodes["b"].Control(t.Context(), &RaiseLevel{}); err != nil || reply.Code != OK {
			t.Fatalf("%+v, %v", reply, err)
		}
		g.eventually("everything is at the newest level", func() bool { return g.levels(space.NewestLevel) })
		time.Sleep(time.Second)
		c.close()
		if c.unknown.Load()+c.refused.Load() > 0 {
			t.Errorf("%d increments unknown, %d refused", c.unknown.Load(), c.refused.Load())
		}
		c.check(g.nodes["a"].Router())
		g.agree()
		for _, name := range []string{"a", "b", "c"} {
			g.crash(name)
		}
		g.start("a", "b", "c")
		g.ready()
		g.eventually("everything is at the newest level again", func() bool { return g.levels(space.NewestLevel) })
		c.check(g.nodes["c"].Router())
		g.agree()
	})
}

// A member that returns with an older program and no data is excluded until it runs the newer one.
// A client of any release gets responses in a format that it can read.
func TestEarlierProgramsAfterAnUpgrade(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newRig(t, 3, NodeConfig{Partitions: 4})
		g.start("a", "b", "c")
		g.ready()
		g.eventually("the cluster is whole", g.whole)
		if reply, err := g.nodes["a"].Control(t.Context(), &RaiseLevel{}); err != nil || reply.Code != OK {
			t.Fatalf("%+v, %v", reply, err)
		}
		s := &rpc.Server{Service: g.nodes["a"]}
		for _, asked := range []struct {
			body []byte
			want byte
		}{{nil, 1}, {[]byte{byte(space.LevelFields)}, 2}, {[]byte{200, 1, 7}, 2}} {
			b, err := s.Call(t.Context(), rpc.CallState, asked.body)
			if err != nil || b[len("sgctl")] != asked.want {
				t.Errorf("asked with %v: format %d, %v", asked.body, b[len("sgctl")], err)
			}
			if err := NewControl().Restore(bytes.NewReader(b)); err != nil {
				t.Error(err)
			}
		}
		var log bytes.Buffer
		g.crash("b")
		g.cfg.Logger = slog.New(slog.NewTextHandler(&log, nil))
		g.start("b")
		g.cfg.Logger = nil
		g.ready()
		g.eventually("the cluster is whole with b", g.whole)
		g.crash("c")
		g.cfg.first = true
		g.start("c")
		time.Sleep(10 * time.Second)
		synctest.Wait()
		if said := strings.Count(log.String(), `msg="a member is kept out"`); said != 1 {
			t.Errorf("b says %d times that c is kept out", said)
		}
		if n := g.nodes["c"]; n.Cluster.State().Formed() {
			t.Error("a member that does not know the level takes part")
		}
		var v membership.UpgradeView
		if g.inspect("a", "upgrade", &v); v.Members[2].State != membership.UpgradeOlder {
			t.Errorf("the others say %+v", v)
		}
		g.crash("c")
		g.cfg.first = false
		g.start("c")
		g.ready()
		g.eventually("the cluster is whole again", g.whole)
	})
}

// A cold start keeps the cluster's level, because the stored data may need it. A member that does
// not support the level does not form a cluster from the stores.
func TestColdStartGoesOnAtTheLevel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := startWithStores(t, NodeConfig{Partitions: 4})
		g.eventually("the cluster is whole", g.whole)
		if reply, err := g.nodes["a"].Control(t.Context(), &RaiseLevel{}); err != nil || reply.Code != OK {
			t.Fatalf("%+v, %v", reply, err)
		}
		g.eventually("all stores know the level", func() bool {
			for _, s := range g.stores {
				if kept, err := s.Stored(t.Context()); err != nil || kept.Level != space.NewestLevel {
					return false
				}
			}
			return true
		})
		for name, s := range g.stores {
			g.crash(name)
			s.thaw()
		}
		g.cfg.first = true
		g.start("b")
		g.cfg.first = false
		g.start("a", "c")
		time.Sleep(10 * time.Second)
		if g.nodes["a"].Cluster.State().Formed() {
			t.Error("a cluster is formed with a member that does not know its level")
		}
		g.crash("b")
		g.stores["b"].thaw()
		g.start("b")
		g.ready()
		g.eventually("everything is at the level that it had", func() bool { return g.levels(space.NewestLevel) })
	})
}

// A replica that cannot decode a committed command stops its member with a reason, and applies
// nothing further. At the first level it skips the command.
func TestReplicaEndsAtWhatItCannotRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var ended atomic.Pointer[error]
		cfg := NodeConfig{Dir: "data", Partitions: 2, Groups: 1}
		cfg.Logs.OnFatal = func(err error) { ended.Store(&err) }
		g := newRig(t, 1, cfg)
		g.startEarly("a")
		n := g.nodes["a"]
		h := n.replicaOf(1)
		garbage := func() {
			done := make(chan struct{})
			h.Raft.Submit(group.AppendCommand(nil, 0, 0, []byte{9}), func([]byte, error) { close(done) })
			<-done
		}
		garbage()
		write(t, n.Router(), defaultSpace(t, n.Router()), "k", "v")
		if err := ended.Load(); err != nil {
			t.Fatalf("at the first level: %v", *err)
		}
		if reply, err := n.Control(t.Context(), &RaiseLevel{}); err != nil || reply.Code != OK {
			t.Fatalf("%+v, %v", reply, err)
		}
		g.eventually("everything is at the newest level", func() bool { return g.levels(space.NewestLevel) })
		garbage()
		if err := ended.Load(); err == nil || !errors.Is(*err, ErrTooNew) {
			t.Fatal("the member goes on")
		}
		before := h.FSM.Partition(1).Clock()
		h.Raft.Submit(group.AppendCommand(nil, 1, before+1, new(space.TickCommand()).Append(nil)), func([]byte, error) {})
		synctest.Wait()
		if _, err := h.FSM.Image(); h.FSM.Partition(1).Clock() != before || err == nil {
			t.Errorf("something was applied or kept after it: %v", err)
		}
	})
}

// A log entry that only a newer program can read stops the member too, in any group, and is not
// treated as damage.
func TestMemberEndsAtALaterProgramsEntry(t *testing.T) {
	for _, group := range []GroupID{ControlGroup, 1} {
		synctest.Test(t, func(t *testing.T) {
			var ended atomic.Pointer[error]
			cfg := NodeConfig{Dir: "data", Partitions: 2, Groups: 1}
			cfg.Logs.OnFatal = func(err error) { ended.CompareAndSwap(nil, &err) }
			g := newRig(t, 1, cfg)
			g.start("a")
			g.ready()
			g.crash("a")
			logs, err := replica.OpenLogStorage(replica.LogStorageConfig{Dir: "data/log", FS: g.disks["a"], MemTableBytes: 1 << 20})
			if err != nil {
				t.Fatal(err)
			}
			log, err := logs.Group(uint32(group))
			if err != nil {
				t.Fatal(err)
			}
			appendLater(t, log)
			if err := logs.Close(); err != nil {
				t.Fatal(err)
			}
			g.start("a")
			g.eventually("the member ends", func() bool { return ended.Load() != nil })
			if err := *ended.Load(); !errors.Is(err, ErrTooNew) {
				t.Errorf("group %d: %v", group, err)
			}
		})
	}
}

// appendLater appends a command entry in a newer format to a group's log. L is the raft library's
// entry type.
func appendLater[L any](t *testing.T, log interface {
	LastIndex() (uint64, error)
	GetLog(index uint64, entry *L) error
	StoreLog(entry *L) error
},
) {
	t.Helper()
	last, err := log.LastIndex()
	if err != nil {
		t.Fatal(err)
	}
	var entry L
	if err := log.GetLog(last, &entry); err != nil {
		t.Fatal(err)
	}
	rest := []byte("what it says")
	data := binary.BigEndian.AppendUint32([]byte{3}, crc32.Checksum(rest, crc32.MakeTable(crc32.Castagnoli)))
	fields := reflect.ValueOf(&entry).Elem()
	fields.FieldByName("Index").SetUint(last + 1)
	fields.FieldByName("Type").SetZero() // a command
	fields.FieldByName("Data").SetBytes(append(data, rest...))
	if err := log.StoreLog(&entry); err != nil {
		t.Fatal(err)
	}
}
