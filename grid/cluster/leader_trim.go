package cluster

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/group"
	"github.com/spacegrid/spacegrid/grid/cluster/internal/membership"
	"github.com/spacegrid/spacegrid/grid/space"
)

const (
	// trimEvery is the minimum interval between two trims of a group.
	trimEvery = 250 * time.Millisecond
	// DefaultRetention is how long changes are kept by default, so that subscribers and stores can
	// resume after a disconnect.
	DefaultRetention = 10 * time.Minute
	// DefaultRetentionBytes is the default limit on the bytes of such changes per member.
	DefaultRetentionBytes = 256 << 20
	// retentionSteps is the number of age marks per retention period, which sets how precisely the
	// age of a change is known.
	retentionSteps = 60
)

// changelogTrimmer decides how far the changelogs of a group can be trimmed. It lasts for one term.
type changelogTrimmer struct {
	last  time.Time
	marks map[space.PartitionID][]ageMark
	told  map[space.PartitionID]space.Trim
}

// ageMark records that the changes up to seq were made before at.
type ageMark struct {
	at  time.Time
	seq space.Seq
}

// trimLogs proposes the sinks' watermarks and the retention floor to each partition, which then drops
// the changes that are not needed any more. It also keeps the sinks fed and updates the backpressure.
func (lp *leaderLoop) trimLogs(ctx context.Context) error {
	lp.replica.feedSinks(lp.l)
	now := time.Now()
	t := &lp.trim
	if now.Sub(t.last) < trimEvery {
		return nil
	}
	t.last = now
	if t.marks == nil {
		t.marks = map[space.PartitionID][]ageMark{}
		t.told = map[space.PartitionID]space.Trim{}
	}
	durable := lp.durable(ctx)
	share := lp.member.logShare()
	var external map[space.SinkID]map[space.PartitionID]space.Seq
	if lp.cfg.Sinks != nil {
		external = lp.cfg.Sinks.Watermarks()
	}
	order := slices.Sorted(maps.Keys(external))
	var commands []group.SystemCommand
	for _, p := range group.SortedPartitions(lp.FSM.All()) {
		trim := space.Trim{Floor: t.floor(p, now, lp.cfg.Retention, share)}
		if seq, ok := durable[p.ID()]; ok {
			trim.Watermarks = []space.Watermark{{Sink: space.StoreSink, Seq: seq}}
		}
		for _, id := range order {
			if seq, ok := external[id][p.ID()]; ok {
				trim.Watermarks = append(trim.Watermarks, space.Watermark{Sink: id, Seq: seq})
			}
		}
		old := t.told[p.ID()]
		if trim.Floor <= old.Floor && slices.Equal(trim.Watermarks, old.Watermarks) {
			continue
		}
		trim.Scopes = scopesOf(lp.Control.State(), p, &trim)
		t.told[p.ID()] = trim
		commands = append(commands, group.SystemCommand{Partition: p.ID(), Command: space.TrimCommand(trim)})
	}
	lp.replica.updateBackpressure(t)
	if err := lp.l.ProposeSystem(ctx, commands); err != nil {
		t.told = map[space.PartitionID]space.Trim{}
		return err
	}
	return nil
}

// floor returns the change up to which retention allows a changelog to be trimmed. It ignores sinks;
// Apply protects the changes that they still need.
func (t *changelogTrimmer) floor(p *group.Hosted, now time.Time, keep time.Duration, share int64) space.Seq {
	log := p.Changelog()
	last := log.Last()
	marks := t.marks[p.ID()]
	if n := len(marks); n == 0 || now.Sub(marks[n-1].at) >= keep/retentionSteps {
		marks = append(marks, ageMark{now, last})
	}
	floor := space.Seq(0)
	for len(marks) > 1 && now.Sub(marks[0].at) >= keep {
		floor = marks[0].seq
		marks = marks[1:]
	}
	t.marks[p.ID()] = marks
	floor = max(floor, t.told[p.ID()].Floor)
	if kept := log.Bytes(); kept > share {
		// Assume that changes are of similar size, and convert the byte share to a count. Use the
		// changes that are actually kept: a lagging sink may hold more than retention asks for.
		count := float64(log.Len()) * float64(share) / float64(kept)
		floor = max(floor, last-space.Seq(count))
	}
	return floor
}

// logShare returns how many bytes of changelog each partition on this member may keep.
func (n *localNode) logShare() int64 {
	count := 0
	for i := range n.groups {
		if h := n.groups[i].Load(); h != nil {
			count += len(h.FSM.All())
		}
	}
	return n.cfg.RetentionBytes / int64(max(count, 1))
}

// durable returns, for each partition, the last change that the stores of a majority of the voters
// hold.
func (lp *leaderLoop) durable(ctx context.Context) map[space.PartitionID]space.Seq {
	if lp.cfg.Store == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, membership.CallTime)
	defer cancel()
	var mu sync.Mutex
	var wg sync.WaitGroup
	seqs := map[space.PartitionID][]space.Seq{}
	note := func(marks []space.Watermark) {
		mu.Lock()
		defer mu.Unlock()
		for _, m := range marks {
			seqs[space.PartitionID(m.Sink)] = append(seqs[space.PartitionID(m.Sink)], m.Seq)
		}
	}
	voters := 0
	for _, m := range lp.Raft.Status().Members {
		if !m.Voter {
			continue
		}
		voters++
		wg.Go(func() {
			// A voter that does not respond is not counted in this round.
			if marks, _, err := lp.archiver.ReportOf(ctx, MemberID(m.ID.Member)); err == nil {
				note(marks)
			}
		})
	}
	wg.Wait()
	durable := map[space.PartitionID]space.Seq{}
	for p, has := range seqs {
		slices.Sort(has)
		slices.Reverse(has)
		if majority := voters/2 + 1; len(has) >= majority {
			durable[p] = has[majority-1]
		}
	}
	return durable
}
