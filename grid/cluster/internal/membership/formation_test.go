package membership

import (
	"context"
	"errors"
	"net"
	"reflect"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/group"
	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/replica"
	"github.com/spacegrid/spacegrid/grid/space"
)

// Two states are only comparable if they were in effect at the same log entry.
func TestComparableControlStates(t *testing.T) {
	at := func(since, applied uint64) *controlDigest { return &controlDigest{since: since, applied: applied} }
	for _, c := range []struct {
		a, b *controlDigest
		want bool
	}{
		{at(3, 9), at(3, 9), true}, {at(3, 9), at(9, 12), true}, {at(3, 9), at(10, 12), false}, {at(3, 9), at(0, 2), false},
	} {
		if c.a.comparable(c.b) != c.want || c.b.comparable(c.a) != c.want {
			t.Errorf("%v and %v", *c.a, *c.b)
		}
	}
	m := &controlMachine{control: control.NewControl(), changed: func() {}}
	form := control.EncodeCommand(&control.Form{Cluster: control.ClusterID{7}, Durability: control.Disk, Members: []control.Member{{ID: "a", Incarnation: 1, Peer: "a:1"}}})
	m.Apply(4, [][]byte{form})
	m.Apply(6, [][]byte{form})
	if m.madeAt(8) != 4 {
		t.Errorf("made at %d", m.madeAt(8))
	}
}

// The newest store determines which members are missing. A store that another member has taken over
// counts as present.
func TestTheNewestAccountNamesTheMembers(t *testing.T) {
	r := knownMembers{there: map[control.MemberID]bool{}}
	r.markPresent("a", &StoredGrid{Cluster: control.ClusterID{1}, Version: 9, Owner: "a", Members: []control.MemberID{"a", "b", "c"}})
	r.markPresent("x", &StoredGrid{Cluster: control.ClusterID{1}, Version: 4, Owner: "c", Members: []control.MemberID{"a", "c", "z"}})
	r.markPresent("y", &StoredGrid{})
	if got := r.absent(); !reflect.DeepEqual(got, []control.MemberID{"b"}) {
		t.Errorf("%v are missed, want b alone", got)
	}
}

// A store's metadata survives encoding and decoding.
func TestAnAccountSurvivesItsEncoding(t *testing.T) {
	want := StoredGrid{
		Cluster: control.ClusterID{1}, Version: 2, Owner: "a", Members: []control.MemberID{"a", "b"}, Count: 3, Begun: true,
		Spaces: []space.Definition{{ID: 4, Name: "s", Shape: space.ShapeAny}}, LastSpace: 5,
		Sinks:      []control.Sink{{Sink: space.Sink{ID: 1, Name: "store", Required: true}}},
		Partitions: []StoredPartition{{ID: 1, Position: space.Position{History: space.History{6}, Seq: 7}, Epoch: 8}},
	}
	if got, err := decodeStored(encodeStored(&want)); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("%+v, want %+v (%v)", got, want, err)
	}
}

// A cold start prefers the store of a replica if no other store is ahead of it, so that entries that
// do not fit in memory can stay there.
func TestSourcesAreReplicas(t *testing.T) {
	at := func(seq space.Seq) StoredGrid {
		return StoredGrid{Partitions: []StoredPartition{{ID: 1, Position: space.Position{History: space.History{1}, Seq: seq}}}}
	}
	replicas := []control.Replica{{Member: "b"}, {Member: "c"}, {Member: "d"}}
	for _, x := range []struct {
		a, b, c space.Seq
		want    control.MemberID
	}{{9, 9, 9, "b"}, {9, 8, 9, "c"}, {9, 8, 8, "a"}} {
		got := sources([]space.PartitionID{1}, replicas, map[control.MemberID]StoredGrid{"a": at(x.a), "b": at(x.b), "c": at(x.c)})
		if got[0].Member != x.want {
			t.Errorf("%+v: it comes from %q", x, got[0].Member)
		}
	}
}

// lone is the node of a member that has no groups of partitions, and no other member.
type lone struct{ m *Member }

func (l *lone) Answer(ctx context.Context, kind uint8, body []byte) ([]byte, error) {
	return l.m.AnswerPeer(ctx, kind, body)
}
func (*lone) Replica(control.GroupID) *group.Group { return nil }
func (*lone) Deploying() bool                      { return false }
func (*lone) Dismiss(error)                        {}
func (*lone) Close() error                         { return nil }

// startAlone runs a member in memory until the test ends. store may be nil.
func startAlone(t *testing.T, store Store) *Member {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	node := &lone{}
	m := New(ctx, Config{Durability: control.Memory, Wall: time.Now, Store: store, Node: node})
	node.m = m
	plain := func(_ context.Context, l net.Listener) (net.Listener, error) { return l, nil }
	if err := errors.Join(m.OpenStorage(), m.Connect(ctx, plain), m.OpenRaft(replica.TransportConfig{}, func() {})); err != nil {
		t.Fatal(err)
	}
	var wg sync.WaitGroup
	m.Run(&wg)
	t.Cleanup(func() {
		cancel()
		err := m.ControlRaft.Close()
		wg.Wait()
		if err := errors.Join(err, m.Links.Close(), m.Transport.Close(), m.Mux.Close()); err != nil {
			t.Error(err)
		}
	})
	return m
}

// A member that has joined a cluster does not form another one, even if an attempt was in progress,
// and keeps its control state.
func TestAFounderThatIsLateChangesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startAlone(t, nil)
		time.Sleep(foundTime)
		before := n.Cluster.State()
		if !before.Formed() {
			t.Fatal("a member alone has formed no cluster")
		}
		form := &control.Form{Cluster: control.ClusterID{9}, Durability: control.Memory, Members: []control.Member{n.Record()}}
		if err := newBootstrapper(&n.ControlPlane).bootstrapWith(t.Context(), form, space.LevelFirst, &knownMembers{}); err == nil {
			t.Error("a second cluster was founded")
		}
		if n.Cluster.State() != before {
			t.Errorf("the member is in cluster %s, was in %s", n.Cluster.State().Cluster, before.Cluster)
		}
	})
}

// slowStore takes its time to tell that it is empty.
type slowStore struct{ Store }

func (slowStore) Stored(context.Context) (StoredGrid, error) {
	time.Sleep(consentTime + time.Second)
	return StoredGrid{}, nil
}

// A member does not form a cluster if its peers voted for another one while it read their stores.
func TestConsentThatRanOutIsAskedForAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startAlone(t, slowStore{})
		time.Sleep(consentTime + time.Second/2)
		if !n.consent.grant("another") {
			t.Fatal("consent does not run out")
		}
		time.Sleep(time.Second)
		if n.Cluster.State().Formed() {
			t.Error("the cluster was founded without consent")
		}
	})
}
