package cluster

import (
	"context"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
)

// When a space's memory limit is raised or removed, its archived entries are loaded back in the
// background. The leader scans a store in key order and loads the entries that are not in memory, a
// few in each round. Until all are back, queries and aggregates on a space without a limit use the
// stores; see Match.Whole.

const (
	// refillTo is the percentage of its memory share up to which a space with a limit is refilled. It
	// is well below archiveTo, so that entries are not loaded only to be evicted again.
	refillTo = 50
	// refillTime is the time after which a round starts no more loads, since they delay the leader's
	// other work.
	refillTime = 20 * time.Millisecond
	// refillPage limits the entries that one command loads.
	refillPage = 1000
	// refillRest is the backoff of a scan in rounds (ten seconds). It applies after no store
	// answered, or after a full pass found none of the archived entries.
	refillRest = 100
)

// refillScan is the cursor of a scan over one space of one partition in a store.
type refillScan struct {
	behind []byte // the last key scanned
	loaded bool   // this pass has loaded an entry
	rest   uint64 // the scan pauses until this round
}

// refill loads archived entries of spaces that have room for them. round is the number of the
// leader's current round. refill runs last in a round, because an unresponsive store blocks it.
func (a *archiver) refill(ctx context.Context, l *leadership, round uint64) error {
	s := a.control.State()
	begun := time.Now()
	for _, p := range a.fsm.all() {
		if !p.Archives() {
			continue
		}
		for i := range s.Spaces {
			id := s.Spaces[i].ID
			for a.hasRoom(p.Partition, id, len(s.Table)) && a.refills[clockHand{p.ID(), id}].rest <= round {
				if time.Since(begun) > refillTime {
					return nil
				}
				if err := a.refillSome(ctx, l, round, p, id); err != nil {
					a.refills[clockHand{p.ID(), id}] = refillScan{rest: round + refillRest}
					return err
				}
			}
		}
	}
	return nil
}

// hasRoom reports whether a space has archived entries and memory to load them into.
func (a *archiver) hasRoom(p *space.Partition, id space.ID, partitions int) bool {
	if p.ArchivedCount(id) == 0 || a.member.shortOfMemory() {
		return false
	}
	limit := p.MemoryLimit(id)
	return limit == 0 || p.Resident(id) < limit/int64(partitions)*refillTo/100 && !a.member.useOf(id, limit).above(refillTo)
}

// refillSome advances a scan by one page.
func (a *archiver) refillSome(ctx context.Context, l *leadership, round uint64, p *hostedPartition, id space.ID) error {
	at := clockHand{p.ID(), id}
	walk := a.refills[at]
	q := Browse{Space: id, Partition: p.ID(), Behind: walk.behind, Limit: refillPage}
	var b Browsed
	seq, err := a.askStores(ctx, p, func() space.Seq { return p.ArchivedAt(id) }, func(ctx context.Context, m MemberID) (pos space.Position, err error) {
		b, pos, err = a.member.browse(ctx, m, &q)
		return pos, err
	})
	if err != nil {
		return err
	}
	stored, behind := missingOf(p.Partition, id, &b)
	if len(stored) > 0 {
		walk.loaded = true
		if err := a.proposeSystem(ctx, l, []systemCommand{{p.ID(), space.LoadCommand(id, seq, stored)}}); err != nil {
			return err
		}
	}
	if walk.behind = behind; len(behind) == 0 {
		if !walk.loaded {
			walk.rest = round + refillRest
		}
		walk.loaded = false
	}
	a.refills[at] = walk
	return nil
}

// missingOf returns the entries of a page that are not in memory, as many as fit in one command. It
// also returns the last key scanned, which is nil after the last page.
func missingOf(p *space.Partition, id space.ID, b *Browsed) (stored []space.Stored, behind []byte) {
	size := 0
	for _, e := range b.Entries {
		if size >= maxLookupBytes {
			return stored, behind
		}
		behind = e.Key
		if _, code := p.Get(id, e.Key); code == space.CodeArchived {
			stored = append(stored, space.Stored{Key: e.Key, Found: true, Entry: e})
			size += len(e.Key) + len(e.Value)
		}
	}
	return stored, b.Next
}
