package replica

import (
	"errors"
	"time"

	"github.com/hashicorp/raft"
)

// hungHeartbeats is for how many heartbeat timeouts a leader's disk may keep an entry until
// another replica is to lead. It is well above what a busy disk takes: then the others' are
// often no better.
const hungHeartbeats = 10

// errDiskHangs is why a leader is not heard of, and answers nothing.
var errDiskHangs = errors.New("replica: the leader's disk does not finish a write; another replica is to lead")

// diskHung tells whether the disk has kept what raft appends to its log for too long.
//
// Nothing is agreed on before the leader's own log has it, yet the leader's heartbeats go on.
// So a disk that hangs would hold up the group for as long, though a majority is well. A replica
// whose disk hangs sends nothing as a leader, until the others have another one, and does not pass
// for one itself.
func (in *instance) diskHung() bool {
	since := in.log.appendingSince()
	return !since.IsZero() && time.Since(since) >= hungHeartbeats*in.heartbeat
}

// awaitCommit returns what becomes of a proposal, or errDiskHangs. The caller is between begin
// and end.
func (g *Group) awaitCommit(in *instance, proposed raft.Future) error {
	if g.cfg.Storage.ring != nil || !in.acquire() {
		return proposed.Error() // memory does not hang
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
