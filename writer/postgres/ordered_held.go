package postgres

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/datapump"
	"github.com/spacegrid/spacegrid/grid/space"
)

// maxHeldKeys bounds the keys with dead letters of an ordered sink. A database that refuses more has something wrong as
// a whole, so the stream stops until letters are settled.
const maxHeldKeys = 1 << 16

// heldSet is the dead letters of an ordered sink, as the net effect on each row. It is pure, and a cache of the table
// dead_letter, in which the changes of one transaction share their time.
type heldSet struct {
	catalog     *catalog
	fingerprint string // of the table when the set was equal to it
	changed     bool   // since then

	groupOf  map[entryID]*heldGroup
	groups   map[*heldGroup]bool
	position uint64    // of the last step
	last     time.Time // of the last transaction
}

// heldGroup is a refused transaction together with those that wait for it. They are written all or none.
type heldGroup struct {
	rows  map[entryID]*heldRow
	first uint64 // the position of its first step
	// fault is its first letter that is not parked, and reason that letter's. fault is zero if all are parked.
	fault  datapump.LetterID
	reason string
	// dependent says that other rows were in its way, so that a write of those may settle it.
	dependent bool
	// grown says that it has got a transaction since its last attempt, and attempts counts those in this batch.
	grown    bool
	attempts int
	// awaited are those of its transactions that jobs wait for.
	awaited []awaitedTransaction
}

// heldRow is the net effect of a group on one entry.
type heldRow struct {
	steps []step
	seq   space.Seq // of the last change
}

func newHeldSet(c *catalog) *heldSet {
	return &heldSet{catalog: c, groupOf: map[entryID]*heldGroup{}, groups: map[*heldGroup]bool{}}
}

// touches reports whether a transaction changes a key with a dead letter, or has a conflict. It is not written then.
func (h *heldSet) touches(t *transaction) bool {
	return t.conflict != nil || len(h.groupOf) > 0 && slices.ContainsFunc(t.steps, func(s step) bool { return h.groupOf[s.id()] != nil })
}

// add puts a transaction behind the groups that have its keys, and behind others. It returns the group that results.
func (h *heldSet) add(steps []step, others []*heldGroup, ofReader bool) *heldGroup {
	for i := range steps {
		if g := h.groupOf[steps[i].id()]; g != nil && !slices.Contains(others, g) {
			others = append(others, g)
		}
	}
	g := h.join(others)
	for _, s := range steps {
		h.position++
		s.position, s.item = h.position, s.item.detach()
		s.before = slices.Clone(s.before)
		row := g.rows[s.id()]
		if row == nil {
			row = &heldRow{}
			g.rows[s.id()], h.groupOf[s.id()] = row, g
		}
		if s.change.Seq >= row.seq { // letters of earlier releases have the times of several members' clocks
			row.steps, row.seq = fold(row.steps, s, ofReader), s.change.Seq
		}
	}
	h.changed, g.grown = true, true
	return g
}

// detach returns a copy that keeps no batch alive.
func (x item) detach() item {
	c, _, _ := space.DecodeChange(x.change.Append(nil))
	return item{x.partition, &c}
}

// join makes one group of several, or a new one of none.
func (h *heldSet) join(groups []*heldGroup) *heldGroup {
	if len(groups) == 0 {
		g := &heldGroup{rows: map[entryID]*heldRow{}, first: h.position + 1, dependent: true}
		h.groups[g] = true
		return g
	}
	g := slices.MaxFunc(groups, func(a, b *heldGroup) int { return cmp.Compare(len(a.rows), len(b.rows)) })
	for _, other := range groups {
		if other == g {
			continue
		}
		for id, row := range other.rows {
			g.rows[id], h.groupOf[id] = row, g
		}
		if other.fault.Seq != 0 && (g.fault.Seq == 0 || other.first < g.first) {
			g.fault, g.reason = other.fault, other.reason
		}
		g.first, g.dependent, g.grown = min(g.first, other.first), g.dependent || other.dependent, true
		g.awaited = append(g.awaited, other.awaited...)
		delete(h.groups, other)
	}
	return g
}

func (h *heldSet) remove(g *heldGroup) {
	for id := range g.rows {
		delete(h.groupOf, id)
	}
	delete(h.groups, g)
	h.changed = true
}

// sorted returns the groups that wanted selects, the oldest first.
func (h *heldSet) sorted(wanted func(*heldGroup) bool) []*heldGroup {
	groups := slices.DeleteFunc(slices.Collect(maps.Keys(h.groups)), func(g *heldGroup) bool { return !wanted(g) })
	slices.SortFunc(groups, func(a, b *heldGroup) int { return cmp.Compare(a.first, b.first) })
	return groups
}

// referringRows returns a step for each held row that a cascade could reach, except those of some groups.
func (h *heldSet) referringRows(except []*heldGroup) (steps []*step) {
	for id, g := range h.groupOf {
		row := g.rows[id]
		if len(row.steps) == 0 || slices.Contains(except, g) {
			continue
		}
		if s := &row.steps[0]; s.layout != nil && s.layout.existing != nil && s.layout.traits.refers && s.kind != stepRefused {
			steps = append(steps, s)
		}
	}
	return steps
}

// netEffect returns the steps of groups in their order.
func netEffect(groups ...*heldGroup) (steps []step) {
	for _, g := range groups {
		for _, row := range g.rows {
			steps = append(steps, row.steps...)
		}
	}
	slices.SortFunc(steps, func(a, b step) int { return cmp.Compare(a.position, b.position) })
	return steps
}

// nextTime returns the time for the letters of a transaction, which is later than that of any other.
func (h *heldSet) nextTime(now time.Time) time.Time {
	if now = now.Truncate(time.Microsecond); !now.After(h.last) {
		now = h.last.Add(time.Microsecond)
	}
	h.last = now
	return now
}

// waitReason is the reason of a letter that is not at fault.
func (g *heldGroup) waitReason() string {
	return fmt.Sprintf("waits for %d of partition %d", g.fault.Seq, g.fault.Partition)
}
