package replica

import (
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/spacegrid/spacegrid/internal/sys/pace"
)

const (
	// learnerBytes limits the log data in one request to a learner. Requests of other groups queue
	// behind it, on the link and at the learner's disk.
	learnerBytes = 256 << 10
	// learnerThrottleBudget limits the total time that one learner's catch-up is throttled, because
	// the learner has to outrun the group eventually.
	learnerThrottleBudget = 3 * time.Second
	// learnerLoadThrottleBudget is the same limit for throttling that adapts to the machine's load.
	// It is well below the minute after which the cluster gives up on a learner that is not
	// catching up.
	learnerLoadThrottleBudget = 40 * time.Second
)

// learnerCatchUp is the throttle for one learner's catch-up in one term. A sender removes it from
// raftTransport.learners while using it, because raft briefly runs two replication goroutines for a
// replica that is removed and added again.
type learnerCatchUp struct {
	term uint64
	job  pace.Job
}

// appendAll sends args.Entries in as many requests as necessary, and truncates args.Entries to
// those that arrived. Raft reads maxAppendEntries entries at a time regardless of their size. If
// only one request were sent, raft would read the remainder again, usually from disk.
func (t *raftTransport) appendAll(id raft.ServerID, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	size, job := maxAppendBytes, &pace.Job{} // voters are not throttled: the group needs them
	if l := t.takeCatchUp(id, args.Term); l != nil {
		defer t.learners.Store(id, l)
		size, job = learnerBytes, &l.job
	}
	all, part := args.Entries, *args
	part.Entries = entriesWithin(all, size)
	job.Resume()
	if err := t.append(id, &part, resp); err != nil {
		return err
	}
	sent := len(part.Entries)
	if last := resp.LastLog; !resp.Success && resp.Term == args.Term && last > args.PrevLogEntry && t.probe(id, args, last, resp) {
		sent = int(min(uint64(len(all)), last-args.PrevLogEntry))
	}
	for resp.Success && sent < len(all) {
		job.Step()
		part.PrevLogEntry, part.PrevLogTerm, part.Entries = all[sent-1].Index, all[sent-1].Term, entriesWithin(all[sent:], size)
		var answer raft.AppendEntriesResponse
		if arrived := t.append(id, &part, &answer) == nil && answer.Success; !arrived {
			break // raft's next request will hit the same failure
		}
		*resp, sent = answer, sent+len(part.Entries)
	}
	if sent == maxAppendEntries { // more entries will follow
		job.Step()
	}
	args.Entries = all[:sent]
	return nil
}

// probe reports whether a follower that has rejected args has this leader's entry at index, and so all before it. It then replaces
// resp by the follower's success.
//
// Raft rejects a request whose previous entry the follower has only in a snapshot, as when a reply was lost. The leader then goes
// back to its own snapshot. If the follower's is newer, that repeats without end.
func (t *raftTransport) probe(id raft.ServerID, args *raft.AppendEntriesRequest, index uint64, resp *raft.AppendEntriesResponse) bool {
	var entry raft.Log
	if t.log.GetLog(index, &entry) != nil {
		return false
	}
	request := *args
	request.PrevLogEntry, request.PrevLogTerm, request.Entries, request.LeaderCommitIndex = index, entry.Term, nil, 0
	var answer raft.AppendEntriesResponse
	if t.append(id, &request, &answer) != nil || !answer.Success {
		return false
	}
	*resp = answer
	return true
}

// takeCatchUp takes the throttle of a learner out of t.learners. It returns nil for a voter.
func (t *raftTransport) takeCatchUp(id raft.ServerID, term uint64) *learnerCatchUp {
	known, _ := t.learners.LoadAndDelete(id)
	if in := t.instance.Load(); in == nil || slices.Contains(in.voters(), id) {
		return nil
	}
	l, ok := known.(*learnerCatchUp)
	if !ok || l.term != term {
		l = &learnerCatchUp{term, pace.Begin(learnerThrottleBudget)}
		if job := pace.Spare(learnerLoadThrottleBudget, nil); job.HasBudget() {
			l.job = job
		}
	}
	return l
}
