package capacity

import (
	"context"
	"math"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/group"
	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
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
	// answered, after an entry did not fit, or after a full pass found none of the archived entries.
	refillRest = 100
)

// refillScan is the cursor of a scan over one space of one partition in a store.
type refillScan struct {
	behind []byte // the last key scanned
	loaded bool   // this pass has loaded an entry
	rest   uint64 // the scan pauses until this round
}

// Refill loads archived entries of spaces that have room for them. round is the number of the
// leader's current round. refill runs last in a round, because an unresponsive store blocks it.
func (a *Archiver) Refill(ctx context.Context, l *group.Leadership, round uint64) error {
	s := a.Control.State()
	begun := time.Now()
	for _, p := range a.FSM.All() {
		if !p.Archives() {
			continue
		}
		for i := range s.Spaces {
			id := s.Spaces[i].ID
			for a.refills[clockHand{p.ID(), id}].rest <= round {
				room := a.roomOf(p.Partition, id, len(s.Table))
				if room.wanted <= 0 {
					break
				}
				if time.Since(begun) > refillTime {
					return nil
				}
				if err := a.refillSome(ctx, l, round, p, id, room); err != nil {
					a.refills[clockHand{p.ID(), id}] = refillScan{rest: round + refillRest}
					return err
				}
			}
		}
	}
	return nil
}

// refillRoom is how many bytes one command may load into a partition. Without this bound a page could fill the space,
// which would then be evicted and refilled without end, while writes wait for room.
type refillRoom struct {
	wanted int64 // up to refillTo; the last entry may exceed it
	most   int64 // up to archiveTo, which no entry may exceed
}

// roomOf returns the room for the archived entries of a space, and none if there are no such entries.
func (a *Archiver) roomOf(p *space.Partition, id space.ID, partitions int) refillRoom {
	if p.ArchivedCount(id) == 0 || a.member.shortOfMemory() {
		return refillRoom{}
	}
	limit := p.MemoryLimit(id)
	if limit == 0 {
		return refillRoom{wanted: maxLookupBytes, most: math.MaxInt64}
	}
	share, resident := limit/int64(partitions), p.Resident(id)
	if resident >= share*refillTo/100 {
		return refillRoom{} // saves the sum over all partitions
	}
	use := a.member.useOf(id, limit)
	upTo := func(percent int64) int64 {
		return min(share*percent/100-resident, use.limit*percent/100-use.resident)
	}
	return refillRoom{wanted: min(upTo(refillTo), maxLookupBytes), most: upTo(archiveTo)}
}

// refillSome advances a scan by one page.
func (a *Archiver) refillSome(ctx context.Context, l *group.Leadership, round uint64, p *group.Hosted, id space.ID, room refillRoom) error {
	at := clockHand{p.ID(), id}
	walk := a.refills[at]
	q := rpc.Browse{Space: id, Partition: p.ID(), Behind: walk.behind, Limit: refillPage}
	var b rpc.Browsed
	seq, err := a.askStores(ctx, p, func() space.Seq { return p.ArchivedAt(id) }, func(ctx context.Context, m control.MemberID) (pos space.Position, err error) {
		b, pos, err = a.member.browse(ctx, m, &q)
		return pos, err
	})
	if err != nil {
		return err
	}
	stored, behind, tooLarge := missingOf(p.Partition, id, &b, room)
	if tooLarge {
		walk.rest = round + refillRest
	}
	if len(stored) > 0 {
		walk.loaded = true
		if err := l.ProposeSystem(ctx, []group.SystemCommand{{Partition: p.ID(), Command: space.LoadCommand(id, seq, stored)}}); err != nil {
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

// missingOf returns the entries of a page that are not in memory, as many as there is room for. It also returns the
// last key scanned, which is nil after the last page. It stops behind an entry that is too large, and reports that.
func missingOf(p *space.Partition, id space.ID, b *rpc.Browsed, room refillRoom) (stored []space.Stored, behind []byte, tooLarge bool) {
	size := int64(0)
	for _, e := range b.Entries {
		if size >= room.wanted {
			return stored, behind, false
		}
		behind = e.Key
		if _, code := p.Get(id, e.Key); code != space.CodeArchived {
			continue
		}
		if size += int64(entryOverheadBytes + len(e.Key) + len(e.Value)); size > room.most {
			return stored, behind, true
		}
		stored = append(stored, space.Stored{Key: e.Key, Found: true, Entry: e})
	}
	return stored, b.Next, false
}
