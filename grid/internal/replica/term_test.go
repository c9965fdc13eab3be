package replica_test

import (
	"errors"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"github.com/spacegrid/spacegrid/grid/internal/replica"
)

// A replica that has answered in a term has not forgotten it after a loss of power, even if
// it has neither voted nor stored an entry in it.
func TestAnAnsweredTermIsNotForgotten(t *testing.T) {
	for name, disk := range map[string]bool{"log on disk": true, "log in memory": false} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T) {
				c := newCluster(t, 1, disk)
				defer c.close()
				m := c.found("m1")
				other, err := newHost(t, c.net, "x", nil).transport.Group(replica.GroupTransportConfig{ID: groupID, Self: "x#1"})
				if err != nil {
					t.Fatal(err)
				}
				for term := uint64(100); term < 110; term++ {
					heartbeat := &raft.AppendEntriesRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, Addr: []byte("x#1")}, Term: term}
					if err := other.AppendEntries(raft.ServerID(m.id.String()), "m1", heartbeat, &raft.AppendEntriesResponse{}); err != nil {
						t.Fatal(err)
					}
					if kept := termOn(t, m.fs.CrashClone(vfs.CrashCloneCfg{})); kept < term {
						t.Fatalf("term %d was answered, and %d is on disk", term, kept)
					}
				}
			})
		})
	}
}

// termOn returns the term that a member's disk holds.
func termOn(t *testing.T, disk *vfs.MemFS) uint64 {
	t.Helper()
	logs, err := replica.OpenLogStorage(replica.LogStorageConfig{Dir: "log", FS: disk, MemTableBytes: 1 << 20, OnFatal: func(err error) { t.Error(err) }})
	if err != nil {
		t.Fatal(err)
	}
	group, err := logs.Group(groupID)
	if err != nil {
		t.Fatal(err)
	}
	term, err := group.GetUint64([]byte("CurrentTerm"))
	if err := errors.Join(err, logs.Close()); err != nil {
		t.Fatal(err)
	}
	return term
}
