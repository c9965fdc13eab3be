package resp

import (
	"slices"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/admin/engine"
	"github.com/spacegrid/spacegrid/internal/encoding/structure"
	"github.com/spacegrid/spacegrid/internal/entry/structop"
)

// A barrier between a write and the later commands on its key, so that the member's blocked clients are served first.
//
// A write to a key with waiters is announced once it has taken effect, and before its reply. That starts a round of the
// waiters: see structop.Round. The reply does not wait for the round, but the next command that names the key does, on
// whichever connection. A pipeline counts only the waiters and the announcements that are older than itself, and its
// own. So it is split at most once for each waiter that it serves.

// waiterBarrier is the state of the barrier during one pipeline.
type waiterBarrier struct {
	since structop.Stamp // when the pipeline began, or last stopped waiting
	// written has the keys with waiters that the pipeline has written and not yet announced.
	written map[entryKey]struct{}
	// rounds has the rounds of those that it has announced and not yet waited for.
	rounds map[entryKey]*structop.Round
}

// endsWaits reports whether a request can give a waiter something, or make it fail.
func endsWaits(req structure.Request) bool {
	switch req.(type) {
	case *structure.Push, *structure.Put, *structure.Append, *structure.Load, *structure.SetGroup, *structure.DropGroup:
		return true
	}
	return false
}

func anyDemand(structop.Demand) bool { return true }

// noteWrite records a write that may end waits, if its key in the selected database has waiters.
func (cs *connState) noteWrite(key []byte) {
	waiters, b := &cs.commands.blocked.waiters, &cs.barrier
	if waiters.Idle() {
		return
	}
	if id, ok := cs.knownSpace(cs.session.DB()); ok && waiters.Has(id, key, b.since, anyDemand) {
		if b.written == nil {
			b.written = map[entryKey]struct{}{}
		}
		b.written[entryKey{id, string(key)}] = struct{}{}
	}
}

// noteDeclaredKeys is noteWrite for a script that has run on another member, and may have written any of its keys.
func (cs *connState) noteDeclaredKeys(c Command) {
	if cs.commands.blocked.waiters.Idle() {
		return
	}
	spec, _ := cs.commands.table.Resolve(c)
	for _, key := range spec.AppendKeys(nil, c) {
		cs.noteWrite(key)
	}
}

// knownSpace returns the space of a database, if this member knows of one. It does not block.
func (cs *connState) knownSpace(db int) (space.ID, bool) {
	state := engine.Router(cs.commands.grid).State()
	if id := cs.spaces.ids[db]; id != 0 && cs.spaces.version == state.Version {
		return id, true
	}
	if def, ok := state.Space(databaseName(db)); ok {
		return def.ID, true
	}
	return 0, false
}

// announceWrites starts the rounds for the noted writes, which must have run.
func (cs *connState) announceWrites() {
	b := &cs.barrier
	for k := range b.written {
		if r := cs.commands.blocked.waiters.Announce(k.space, k.key); r != nil {
			if b.rounds == nil {
				b.rounds = map[entryKey]*structop.Round{}
			}
			b.rounds[k] = r
		}
	}
	b.written = nil
}

// mayMeetWaiters is the cheap test for whether any command can be held at the barrier.
func (cs *connState) mayMeetWaiters() bool {
	return cs.barrier.written != nil || !cs.commands.blocked.waiters.Settled()
}

// yieldToWaiters blocks until the waiters that come before some commands have had their turns.
func (cs *connState) yieldToWaiters(commands ...Command) {
	rounds, unannounced := cs.roundsBefore(commands)
	if unannounced {
		cs.flush()
		cs.announceWrites()
		rounds, _ = cs.roundsBefore(commands)
	}
	if len(rounds) == 0 {
		return
	}
	if !structop.Await(cs.ctx, rounds...) {
		cs.barrier = waiterBarrier{written: cs.barrier.written} // the rest of the pipeline must not wait as long again
	}
	for k, r := range cs.barrier.rounds {
		if slices.Contains(rounds, r) {
			delete(cs.barrier.rounds, k)
		}
	}
}

// mustYield reports whether yieldToWaiters may block for some commands.
func (cs *connState) mustYield(commands []Command) bool {
	if !cs.mayMeetWaiters() {
		return false
	}
	rounds, unannounced := cs.roundsBefore(commands)
	return unannounced || len(rounds) > 0
}

// roundsBefore returns the rounds that some commands must wait for, and whether they also depend on a write that is
// not announced yet.
func (cs *connState) roundsBefore(commands []Command) (rounds []*structop.Round, unannounced bool) {
	waiters, b, db := &cs.commands.blocked.waiters, &cs.barrier, cs.session.DB()
	for _, c := range commands {
		spec, _ := cs.commands.table.Resolve(c)
		if spec.Name == "flushdb" || spec.Name == "flushall" {
			return waiters.AllPending(waiters.Now()), b.written != nil
		}
		db = selected(spec, c, db)
		id, ok := cs.knownSpace(db)
		if !ok {
			continue
		}
		var few [4][]byte
		for _, key := range spec.AppendKeys(few[:0], c) {
			_, written := b.written[entryKey{id, string(key)}]
			r := b.rounds[entryKey{id, string(key)}]
			if r == nil {
				r = waiters.Pending(id, key, b.since)
			}
			if r == nil && !written || cs.addsBehindWaiters(spec, c, id) {
				continue
			}
			if unannounced = unannounced || written; r != nil {
				rounds = append(rounds, r)
			}
		}
	}
	return rounds, unannounced
}

// addsBehindWaiters reports whether a command only adds elements, at the end that the waiters reach last. It cannot
// change which element a waiter gets first, so it passes the barrier, and the producer of a queue keeps its batches.
func (cs *connState) addsBehindWaiters(spec *Spec, c Command, id space.ID) bool {
	switch spec.Name {
	case "lpush", "rpush":
		atEnd := spec.Name == "rpush"
		return !cs.commands.blocked.waiters.Has(id, c.Args[1], cs.barrier.since, func(d structop.Demand) bool {
			return d.Kind == structure.List && d.FromEnd == atEnd
		})
	case "xadd":
		return !isWord(c.Args[2], "MAXLEN") && !isWord(c.Args[2], "MINID") && !isWord(c.Args[2], "NOMKSTREAM")
	}
	return false
}

// passBarrier is yieldToWaiters for a command that is being dispatched. A transaction passes at its EXEC.
func (cs *connState) passBarrier(spec *Spec, c Command) {
	switch queue := cs.session.Queue; {
	case queue == nil:
		cs.yieldToWaiters(c)
	case spec.Name == "exec":
		cs.yieldToWaiters(queue.Commands()...)
	}
}
