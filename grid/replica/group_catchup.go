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
	// learnerPatience bounds the rests of one learner's catching up: it has to outrun the group.
	learnerPatience = 3 * time.Second
	// learnerLeisure is the same where the rests follow the load of the machine. It ends well
	// before a cluster gives up a learner that gets no nearer, which is after a minute.
	learnerLeisure = 40 * time.Second
)

// learning is the catching up of one learner in one term. Whoever sends takes it out of
// raftTransport.learners meanwhile: a replica that is removed and added again has two of raft's
// goroutines for a moment.
type learning struct {
	term uint64
	job  pace.Job
}

// appendAll sends entries in as many requests as they need, and shortens args.Entries to those
// that have arrived. Raft reads maxAppendEntries at a time whatever their size, and would read
// again, mostly from disk, what one request has no room for.
func (t *raftTransport) appendAll(id raft.ServerID, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	size, job := maxAppendBytes, &pace.Job{} // a voter is missed by its group and gets all at once
	if l := t.takeLearning(id, args.Term); l != nil {
		defer t.learners.Store(id, l)
		size, job = learnerBytes, &l.job
	}
	all, part := args.Entries, *args
	part.Entries = fitting(all, size)
	job.Resume()
	if err := t.append(id, &part, resp); err != nil {
		return err
	}
	sent := len(part.Entries)
	for resp.Success && sent < len(all) {
		job.Step()
		part.PrevLogEntry, part.PrevLogTerm, part.Entries = all[sent-1].Index, all[sent-1].Term, fitting(all[sent:], size)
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

// takeLearning returns how a learner gives way to requests, and nil for a voter.
func (t *raftTransport) takeLearning(id raft.ServerID, term uint64) *learning {
	known, _ := t.learners.LoadAndDelete(id)
	if by := t.by.Load(); by == nil || slices.Contains(by.voters(), id) {
		return nil
	}
	l, ok := known.(*learning)
	if !ok || l.term != term {
		l = &learning{term, pace.Begin(learnerPatience)}
		if job := pace.Spare(learnerLeisure, nil); job.Patient() {
			l.job = job
		}
	}
	return l
}
