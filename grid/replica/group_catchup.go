package replica

import (
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/spacegrid/spacegrid/internal/pace"
)

const (
	// learnerBytes is how much of the log a learner gets in one request. Those of other groups wait
	// behind it, on the link and at the learner's disk.
	learnerBytes = 256 << 10
	// learnerThrottleBudget bounds the rests of one learner's catching up: it has to outrun the group.
	learnerThrottleBudget = 3 * time.Second
	// learnerLoadThrottleBudget is the same where the rests follow the load of the machine. It ends well
	// before a cluster gives up a learner that gets no nearer, which is after a minute.
	learnerLoadThrottleBudget = 40 * time.Second
)

// learnerCatchUp is the catching up of one learner in one term. Whoever sends takes it out of
// raftTransport.learners meanwhile: a replica that is removed and added again has two of raft's
// goroutines for a moment.
type learnerCatchUp struct {
	term uint64
	job  pace.Job
}

// appendAll sends entries in as many requests as they need, and shortens args.Entries to those
// that have arrived. Raft reads maxAppendEntries at a time whatever their size, and would read
// again, mostly from disk, what one request has no room for.
func (t *raftTransport) appendAll(id raft.ServerID, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	size, job := maxAppendBytes, &pace.Job{} // a voter is missed by its group and gets all at once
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
	for resp.Success && sent < len(all) {
		job.Step()
		part.PrevLogEntry, part.PrevLogTerm, part.Entries = all[sent-1].Index, all[sent-1].Term, entriesWithin(all[sent:], size)
		var answer raft.AppendEntriesResponse
		if arrived := t.append(id, &part, &answer) == nil && answer.Success; !arrived {
			break // raft's next request meets the same
		}
		*resp, sent = answer, sent+len(part.Entries)
	}
	if sent == maxAppendEntries { // more are to come
		job.Step()
	}
	args.Entries = all[:sent]
	return nil
}

// takeCatchUp returns how a learner gives way to requests, and nil for a voter.
func (t *raftTransport) takeCatchUp(id raft.ServerID, term uint64) *learnerCatchUp {
	known, _ := t.learners.LoadAndDelete(id)
	if in := t.instance.Load(); in == nil || slices.Contains(in.voters(), id) {
		return nil
	}
	l, ok := known.(*learnerCatchUp)
	if !ok || l.term != term {
		l = &learnerCatchUp{term, pace.Begin(learnerThrottleBudget)}
		if job := pace.Spare(learnerLoadThrottleBudget, nil); job.Patient() {
			l.job = job
		}
	}
	return l
}
