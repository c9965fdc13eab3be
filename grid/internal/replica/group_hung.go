package replica

import (
	"errors"
	"time"

	"github.com/hashicorp/raft"
)

// hungHeartbeats is the number of heartbeat timeouts that an append may take on the leader's disk
// before the leader gives way to another replica. It is well above the latency of a disk that is
// merely busy, because the other replicas' disks are then often just as slow.
const hungHeartbeats = 10

// errDiskHangs fails the outgoing requests and the proposals of a leader whose disk is hung.
var errDiskHangs = errors.New("replica: the leader's disk does not finish a write; another replica is to lead")

// diskHung reports whether the current log append has been waiting for the disk too long.
//
// Nothing commits until the leader's own log has it, but the leader's heartbeats continue. A hung
// disk would therefore stall the group indefinitely, even with a healthy quorum. So a leader with a
// hung disk stops sending, which makes the followers elect another one, and stops reporting itself
// as leader.
func (in *instance) diskHung() bool {
	since := in.log.appendingSince()
	return !since.IsZero() && time.Since(since) >= hungHeartbeats*in.heartbeat
}

// awaitCommit waits for the result of a proposal, or returns errDiskHangs. The caller has acquired
// the instance.
func (g *Group) awaitCommit(in *instance, proposed raft.Future) error {
	if g.cfg.Storage.ring != nil || !in.acquire() {
		return proposed.Error() // an in-memory log cannot hang
	}
	answer := in.goFuture(func(*raft.Raft) raft.Future { return proposed })
	look := time.NewTicker(in.heartbeat)
	defer look.Stop()
	for {
		select {
		case err := <-answer:
			return err
		case <-look.C:
			if in.diskHung() {
				return errDiskHangs
			}
		}
	}
}
