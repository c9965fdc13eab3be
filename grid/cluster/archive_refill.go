package cluster

import (
	"context"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
)

// When the memory limit of a space is lifted or raised, what it had sent to the archive
// comes back by itself. The leader walks through a store, in the order of keys, and loads
// what is not in memory, a little in each round of its duties. Until everything is back,
// queries and aggregates of a space without a limit go through the stores: see Match.Whole.

const (
	// refillTo is the percentage of its share of memory up to which a space with a limit
	// is filled. It lies well below archiveTo, so that no entry comes back just to go.
	refillTo = 50
	// refillTime is how long one round begins to load more: other duties wait for it.
	refillTime = 20 * time.Millisecond
	// refillPage bounds the entries that one command loads.
	refillPage = 1000
	// refillRest is for how many rounds a space of a partition is left alone, ten seconds,
	// when no store has answered, or a walk has met nothing though there should be something.
	refillRest = 100
)

// refillScan is a walk through the entries that a store has of one space of a partition.
type refillScan struct {
	behind []byte // the last key that was looked at
	loaded bool   // this time round
	rest   uint64 // the round of the duties before which it does not go on
}

// refill brings archived entries back of spaces that have room for them. It is the last of
// the duties: a store that does not answer holds it up.
func (a *archiver) refill(ctx context.Context, l *leadership, round uint64) error {
	s := a.control.State()
	begun := time.Now()
	for _, p := range a.fsm.all() {
		if !p.Archives() {
			continue
		}
		for i := range s.Spaces {
			id := s.Spaces[i].ID
			for hasRoom(p.Partition, id, len(s.Table)) && a.refills[clockHand{p.ID(), id}].rest <= round {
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

// hasRoom reports whether a space has entries in the archive that fit into memory.
func hasRoom(p *space.Partition, id space.ID, partitions int) bool {
	limit := p.MemoryLimit(id)
	return p.ArchivedCount(id) > 0 && (limit == 0 || p.Resident(id) < limit/int64(partitions)*refillTo/100)
}

// refillSome takes one step of a walk.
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

// missingOf returns the entries of a page that are not in memory, as many as one command
// takes, and the last key that was looked at, nil after the last page.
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
