package resp

import (
	"context"
	"time"

	"github.com/spacegrid/spacegrid/gateway/internal/cmdstats"
	"github.com/spacegrid/spacegrid/gateway/internal/slowlog"
)

// Timing of commands, for the command statistics and the slow log.
//
// The clock is read once for each timed batch: consecutive staged commands, the transactions of a shared commit, or an
// EXEC with its commands. Any other command is a batch of its own. A batch begins where the previous one has ended.

// timedBatch holds the commands that have run since the clock was last read.
type timedBatch struct {
	counts   cmdstats.Batch
	commands []Command
}

// addTimed adds a command to the timed batch.
func (cs *connState) addTimed(id cmdstats.ID, c Command) {
	b := &cs.buf.timed
	b.counts.Add(id)
	b.commands = append(b.commands, c)
}

// finishTimed runs the staged commands and ends their batch, so that what follows is timed apart from them.
func (cs *connState) finishTimed() {
	if cs.flush(); len(cs.buf.timed.commands) > 0 {
		cs.recordTimed()
	}
}

// beginAlone begins the timed batch of a command that is not staged. recordTimed ends it.
func (cs *connState) beginAlone(spec *Spec, id cmdstats.ID, c Command) {
	cs.finishTimed()
	cs.session.setCommand(spec)
	cs.addTimed(id, c)
}

// beginExecReply begins the reply to an EXEC whose commands have run, and counts them.
func (cs *connState) beginExecReply(commands []Command) {
	for _, c := range commands {
		cs.addTimed(cs.commands.statsID(c), c)
	}
	cs.out.Array(len(commands))
}

// recordTimed ends the timed batch, all of whose commands have been answered.
func (cs *connState) recordTimed() {
	h, b := cs.commands, &cs.buf.timed
	now := h.uptime()
	took := now - cs.timedFrom - cs.blockedFor
	cs.timedFrom, cs.blockedFor = now, 0
	if len(b.commands) == 0 {
		return
	}
	h.commandStats.Record(&b.counts, took)
	if h.slowLog.IsSlow(took) {
		cs.logSlow(b.commands, took)
	}
	if h.latency.reaches(took) {
		h.latency.add(time.Now(), took)
	}
	clear(b.commands)
	if b.commands = b.commands[:0]; cap(b.commands) > pipelineKeepReplies {
		b.commands = nil
	}
}

// logSlow logs a slow batch. Which of its commands took the time is not known, so the largest stands for all, unless
// even an equal share of the time is slow.
func (cs *connState) logSlow(commands []Command, took time.Duration) {
	log, client := cs.commands.slowLog, &cs.session.client
	call := slowlog.Call{
		At: time.Now(), Took: took, Batch: len(commands),
		Client: client.ID, Addr: client.Remote, Name: client.Name, User: cs.user(),
	}
	if !log.IsSlow(took / time.Duration(len(commands))) {
		log.Add(call, largest(commands).Args)
		return
	}
	for _, c := range commands {
		log.Add(call, c.Args)
	}
}

func largest(commands []Command) (found Command) {
	most := -1
	for _, c := range commands {
		if size := c.Size(); size > most {
			found, most = c, size
		}
	}
	return found
}

// waiting is [Session.Waiting] for a command of the port. The wait does not count as the time of the command, and holds no slot.
func (cs *connState) waiting() (context.Context, func()) {
	cs.admission.ticket.Release()
	began := cs.commands.uptime()
	ctx, done := cs.session.Waiting(cs.ctx)
	return ctx, func() {
		done()
		cs.barrier.since = cs.commands.blocked.waiters.Now()
		cs.blockedFor += cs.commands.uptime() - began
	}
}

// countError counts an error reply to a command.
func (cs *connState) countError(ref commandRef, text string) {
	h := cs.commands
	h.errors.count(text)
	switch repeated := ref.number != 0 && ref.number == cs.counts.lastFailed; {
	case repeated, ref.id == 0:
	case ref.ran:
		h.commandStats.Fail(ref.id)
	default:
		h.commandStats.Reject(ref.id)
	}
	cs.counts.fail(&h.meters, ref, text)
}

// statsID returns the ID of the command that c names, whatever its arguments, or 0 if there is none.
func (h *Commands) statsID(c Command) cmdstats.ID {
	_, spec := h.table.lookup(c)
	return h.statsIDs[spec]
}
