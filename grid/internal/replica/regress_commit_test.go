package replica_test

import (
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/spacegrid/spacegrid/grid/internal/replica"
	"github.com/spacegrid/spacegrid/internal/network/wire"
)

// A follower applies no uncommitted entry that an earlier leader left in its log, however high the
// current leader's commit index is.
//
// A leader reads its commit index after it has chosen the entries to send, so a request may carry
// no entries and still name an index beyond the one it matches. Raft's follower then treats its
// whole log up to that index as committed. This happens when a partitioned leader with a command of
// its own returns while others write. The first case shows that raft still does so. If it ever
// fails, the transport can stop clamping the index.
func TestLeftoversAreNotAppliedUnseen(t *testing.T) {
	for _, c := range []struct {
		name     string
		connect  func(t *testing.T) (follower *instance, leader appender)
		unseen   string // applied before the leader's own entries are there
		eventual string
	}{
		{name: "raft alone", connect: connectDirectly, unseen: "agreed left", eventual: "agreed left"},
		{name: "through the transport", connect: connectByTransport, unseen: "agreed", eventual: "agreed new"},
	} {
		t.Run(c.name, func(t *testing.T) {
			simulate(t, func(t *testing.T) {
				follower, leader := c.connect(t)
				send := func(r raft.AppendEntriesRequest) {
					t.Helper()
					r.RPCHeader = raft.RPCHeader{ProtocolVersion: 3, ID: []byte("b#1"), Addr: []byte("b")}
					var answer raft.AppendEntriesResponse
					if err := leader.AppendEntries("a#1", "a", &r, &answer); err != nil || !answer.Success {
						t.Fatalf("%+v: %+v, %v", r, answer, err)
					}
				}
				entry := func(index, term uint64, command string) *raft.Log {
					return &raft.Log{Index: index, Term: term, Type: raft.LogCommand, Data: []byte(command)}
				}
				// Entry 1 is the group's configuration.
				send(raft.AppendEntriesRequest{
					Term: 2, PrevLogEntry: 1, PrevLogTerm: 1, LeaderCommitIndex: 2,
					Entries: []*raft.Log{entry(2, 2, "agreed"), entry(3, 2, "left")},
				})
				send(raft.AppendEntriesRequest{Term: 3, PrevLogEntry: 2, PrevLogTerm: 2, LeaderCommitIndex: 3})
				time.Sleep(time.Second)
				agree(t, c.unseen, follower)
				send(raft.AppendEntriesRequest{
					Term: 3, PrevLogEntry: 2, PrevLogTerm: 2, LeaderCommitIndex: 3, Entries: []*raft.Log{entry(3, 3, "new")},
				})
				time.Sleep(time.Second)
				agree(t, c.eventual, follower)
			})
		})
	}
}

// appender is the part of a transport that a leader uses here.
type appender interface {
	AppendEntries(raft.ServerID, raft.ServerAddress, *raft.AppendEntriesRequest, *raft.AppendEntriesResponse) error
}

// patientFollower starts a as a follower that accepts any leader and never campaigns.
func patientFollower(t *testing.T, net *wire.Network, b *host, wrap func(*replica.GroupTransport) raft.Transport) *instance {
	a := newHost(t, net, "a", nil)
	patient := settings(a.id())
	patient.HeartbeatTimeout, patient.ElectionTimeout = time.Hour, time.Hour
	return a.startWith(1, patient, wrap, a, b)
}

func connectByTransport(t *testing.T) (*instance, appender) {
	net := wire.NewNetwork()
	b := newHost(t, net, "b", nil)
	leader, err := b.transport.Group(replica.GroupTransportConfig{ID: 1, Self: b.id()})
	if err != nil {
		t.Fatal(err)
	}
	return patientFollower(t, net, b, nil), leader
}

func connectDirectly(t *testing.T) (*instance, appender) {
	net := wire.NewNetwork()
	_, direct := raft.NewInmemTransport("a")
	_, leader := raft.NewInmemTransport("b")
	leader.Connect("a", direct)
	return patientFollower(t, net, newHost(t, net, "b", nil), func(*replica.GroupTransport) raft.Transport { return direct }), leader
}
