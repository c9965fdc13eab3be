package space

import (
	"slices"

	"github.com/spacegrid/spacegrid/grid/space/internal/cutmap"
	"github.com/spacegrid/spacegrid/grid/space/internal/pairtree"
)

// Operations for inspecting and managing a job queue, from LevelStructures on. They reach the entries
// that claims hide from all other operations.
const (
	// OpWake ends the delay of the entry under Key, so that later operations of the command can read,
	// change or take it. It does nothing to a visible entry, and fails with CodeClaimed while a worker
	// holds the entry.
	OpWake OpCode = 34
	// OpReadJobs counts the entries in the [JobState] Target, and returns up to Limit of them from the
	// order number Match on, as [Partition.Jobs] does. With a Key, it considers only that entry.
	OpReadJobs OpCode = 35
)

// JobState is the state of an entry with respect to claims. The numbers are part of the log format.
type JobState uint8

// The states of a job.
const (
	JobReady   JobState = 0 // visible
	JobRunning JobState = 1 // claimed
	JobDelayed JobState = 2 // released with a delay that has not ended
)

func (o *Op) onJobs() bool { return o.Code == OpWake || o.Code == OpReadJobs || o.Code == OpDelay }

// delayIndex indexes the delayed claims of each space as (order of the entry, number of the claim). It
// is derived from the table of claims, and has no tree for a space without such claims.
type delayIndex map[ID]*pairtree.Tree

func (x delayIndex) add(number Seq, c *claim) {
	if x[c.space] == nil {
		x[c.space] = new(pairtree.Tree)
	}
	x[c.space].Insert(c.order, uint64(number))
}

func (x delayIndex) remove(number Seq, c *claim) {
	if x[c.space].Delete(c.order, uint64(number)); x[c.space].Len() == 0 {
		delete(x, c.space)
	}
}

// ascend calls fn for the delayed claims of a space from an order number on, until it returns false.
func (x delayIndex) ascend(id ID, from uint64, fn func(order, number uint64) bool) {
	if tree := x[id]; tree != nil {
		tree.AscendFrom(from, 0, fn)
	}
}

// find returns the claim that delays the entry at an order number, or 0.
func (x delayIndex) find(id ID, order uint64) (found Seq) {
	x.ascend(id, order, func(at, number uint64) bool {
		if at == order {
			found = Seq(number)
		}
		return false
	})
	return found
}

// CountJobs returns the number of entries of a space that are in a state. Only the goroutine that
// applies may call it.
func (p *Partition) CountJobs(id ID, state JobState) int {
	sp, delayed := p.space(id), 0
	if tree := p.claims.delayed[id]; tree != nil {
		delayed = tree.Len()
	}
	switch {
	case sp == nil || state == JobReady:
		return p.Count(id)
	case state == JobRunning:
		return int(sp.hidden.count.Load()) - delayed
	}
	return delayed
}

// Jobs calls fn for the entries in memory that are in a state, oldest first from an order number on,
// until fn returns false. A delayed entry has the value and the attempts with which it will return, and
// its Deadline is the time left until then. Only the goroutine that applies may call it.
func (p *Partition) Jobs(id ID, state JobState, from uint64, fn func(Entry) bool) {
	sp := p.space(id)
	switch {
	case sp == nil:
	case state == JobReady:
		for r := range sp.visible(from) {
			if !p.gone(sp, r) && !fn(entryOf(r)) {
				return
			}
		}
	case state == JobRunning:
		for _, order := range p.runningOrders(id) {
			if r, _ := sp.table.ByOrder(order); order >= from && !fn(entryOf(r)) {
				return
			}
		}
	default:
		p.claims.delayed.ascend(id, from, func(order, number uint64) bool {
			r, _ := sp.table.ByOrder(order)
			return fn(p.afterDelay(entryOf(r), Seq(number)))
		})
	}
}

// runningOrders returns the sorted order numbers of a space's claimed entries. Running claims have no
// index, which keeps claims and acks fast. Their deadlines are near, so the search ends early.
func (p *Partition) runningOrders(id ID) (orders []uint64) {
	count := p.CountJobs(id, JobRunning)
	p.claims.deadlines.AscendFrom(0, 0, func(_, number uint64) bool {
		if c, _ := cutmap.Get(&p.claims.byNumber, Seq(number)); c.space == id && !c.delayed {
			orders = append(orders, c.order)
		}
		return len(orders) < count
	})
	slices.Sort(orders)
	return orders
}

// afterDelay returns a delayed entry as Jobs shows it.
func (p *Partition) afterDelay(e Entry, number Seq) Entry {
	c, _ := cutmap.Get(&p.claims.byNumber, number)
	if value, changed := cutmap.Get(&p.claims.values, number); changed {
		e.Value = value
	}
	if c.counted {
		e.Attempts = min(e.Attempts+1, MaxAttempts)
	}
	e.Deadline = max(c.until-p.clock, 0)
	return e
}

// prepareJobOp prepares an OpWake or an OpReadJobs.
func (p *Partition) prepareJobOp(sp *entries, o *Op, i int) Code {
	switch {
	case p.Level() < LevelStructures || o.Target > uint64(JobDelayed):
		return CodeInvalid
	case o.Code == OpWake:
		return p.prepareWake(sp, o)
	case o.probesConstraints() && p.Level() >= LevelConstraints:
		return p.prepareProbe(sp, o)
	case p.prep.returned >= maxReplyBytes:
		return CodeTooLarge
	}
	if p.prep.searches++; p.prep.searches > MaxSearches {
		return CodeTooLarge
	}
	result, state := &p.prep.results[i], JobState(o.Target)
	if len(o.Key) > 0 {
		if e, ok := p.jobByKey(sp, o.Key, state); ok {
			result.Count, result.Entries = 1, p.prep.list(e)
		}
		return OK
	}
	if result.Count = p.CountJobs(o.Space, state); o.Limit > 0 {
		p.Jobs(o.Space, state, uint64(o.Match), func(e Entry) bool {
			result.Entries = append(result.Entries, p.prep.list(e)...)
			return len(result.Entries) < o.Limit && p.prep.returned < maxReplyBytes
		})
	}
	return OK
}

// jobByKey returns the stored entry under a key if it is in a state.
func (p *Partition) jobByKey(sp *entries, key []byte, state JobState) (Entry, bool) {
	r, ok := sp.table.Get(key)
	if !ok || p.gone(sp, r) {
		return Entry{}, false
	}
	if !isHidden(r) {
		return entryOf(r), state == JobReady
	}
	if number := p.claims.delayed.find(sp.def.ID, r.Order()); number != 0 {
		e := entryOf(r)
		expired := e.Deadline != Never && e.Deadline <= p.clock && p.Level() >= LevelJobs // it will not return
		return p.afterDelay(e, number), state == JobDelayed && !expired
	}
	return entryOf(r), state == JobRunning
}

func (p *Partition) prepareWake(sp *entries, o *Op) Code {
	e, n, code := p.reach(sp, o.Key)
	switch {
	case code != OK:
		return code
	case !e.exists:
		return CodeNotFound
	case !e.hidden:
		return OK
	}
	number := p.claims.delayed.find(sp.def.ID, e.entry.Order)
	if number == 0 || e.ends != 0 { // claimed, perhaps by an earlier operation of this command
		return CodeClaimed
	}
	woken := p.afterDelay(e.entry, number)
	if code := p.guarded(sp, e.entry.Kind, woken.Value); code != OK {
		return code
	}
	c, _ := cutmap.Get(&p.claims.byNumber, number)
	if p.Level() >= LevelJobs { // the entry stays in its space, where the operations behind this one expect it
		c.counted, e.entry.Attempts = false, woken.Attempts
	}
	p.release(n, number, c.counted, woken.Value)
	return OK
}

// RecentEntry returns the entry of a space that was added last or, if that is gone, the oldest one. Only
// the goroutine that applies may call it.
func (p *Partition) RecentEntry(id ID) (Entry, bool) {
	sp := p.space(id)
	if sp == nil {
		return Entry{}, false
	}
	r, ok := sp.table.ByOrder(sp.nextOrder - 1)
	if !ok {
		if r, ok = sp.next(0); !ok {
			return Entry{}, false
		}
	}
	return entryOf(r), true
}
