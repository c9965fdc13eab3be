package readers

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/connect/source"
	"github.com/spacegrid/spacegrid/internal/status/overview"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
)

const (
	// refillIDs is how many ids one query draws for a reserve.
	refillIDs = 1 << 15
	// sequenceEvery is how often a host reads a sequence whose reserve is full, or looks for one that a table lacks.
	sequenceEvery = 30 * time.Second
	// refillTimeout limits the work for one table in one round.
	refillTimeout = 10 * time.Second
	// maxDiscards limits the rounds in which members are told of a setval while one does not answer. The others waste a block each time.
	maxDiscards = 30
)

// errSequenceBehind keeps a reserve from being filled. A large draw would move the sequence of a table whose keys may
// never have come from it.
var errSequenceBehind = errors.New("a row has the next value of its sequence (move the sequence past the rows with setval)")

// idRefill keeps the reserve of one table filled.
type idRefill struct {
	from  source.Reserver
	table int
	store *idStore

	checked time.Time // when the sequence was last read
	seen    lastStamp // of the database's rows before that; an idle database is not asked again
	absent  bool      // the table had no usable sequence then

	// sequence is the name of the reserve's sequence, and highest the last id that the reserve has from it.
	sequence string
	highest  int64
	// discards counts the rounds in which members are still to be told to discard their blocks.
	discards int
}

// refillIDs fills the reserves of the reader's tables once a second, until ctx ends. It closes r.refilled after the first round.
func (r *run) refillIDs(ctx context.Context) {
	for r.db.Load() == nil {
		if !backoff.Pause(ctx, minRetry) {
			return
		}
	}
	refills := r.newRefills(r.db.Load())
	r.refillAll(ctx, refills)
	close(r.refilled)
	var polled lastStamp
	for len(refills) > 0 && backoff.Pause(ctx, probeEvery) {
		findSetBack(ctx, refills, r.db.Load().stamps(ctx).Rows, &polled)
		r.refillAll(ctx, refills)
	}
}

func (r *run) newRefills(db *database) (refills []*idRefill) {
	from, ok := db.Source.(source.Reserver)
	for i := 0; ok && !r.reader.Removing && i < len(db.tables); i++ {
		def, exists := r.router.State().Space(db.tables[i].Space)
		if size, _ := from.IDReserve(i); size > 0 && exists && def.Source.Number == r.reader.Number && !def.Source.ReadOnly {
			refills = append(refills, &idRefill{from: from, table: i, store: newIDStore(r.router, def)})
		}
	}
	return refills
}

// refillAll makes one round, and publishes the status.
func (r *run) refillAll(ctx context.Context, refills []*idRefill) {
	if r.router.State().Level < space.LevelSharedTables {
		return
	}
	var trouble string
	var away error // once the database has not answered in time, it is not asked for the other tables
	var rows string
	if slices.ContainsFunc(refills, func(x *idRefill) bool { return !x.checked.IsZero() && time.Since(x.checked) >= sequenceEvery }) {
		rows = r.db.Load().stamps(ctx).Rows
	}
	for _, x := range refills {
		reserve, err := x.step(ctx, rows, away)
		if errors.Is(err, context.DeadlineExceeded) {
			away = err
		}
		if x.discards > 0 {
			if x.discards--; r.discardBlocks(ctx, x.store.def) == nil {
				x.discards = 0
			} else if x.discards == 0 {
				r.log.Warn("a sequence was set back, and a member that does not answer may still give out ids from before; restart it", "space", x.store.def.Name)
			}
		}
		if reserve == nil {
			continue
		}
		x.sequence, x.highest = reserve.Sequence, reserve.highest()
		count := reserve.count()
		r.progress.update(func(s *overview.Reader) {
			if s.Tables[x.table].ReservedIDs = count; err != nil && count < reserve.Target/2 && trouble == "" {
				trouble = fmt.Sprintf("table %s has %d of %d left, and gets no more from the database: %v", s.Tables[x.table].Table, count, reserve.Target, err)
			}
		})
	}
	r.progress.update(func(s *overview.Reader) { s.IDTrouble = trouble })
}

// step fills the reserve if that is due, unless away says why the database is not asked. It returns the reserve as it
// was last seen, also with an error, or nil if it could not be read. rows is the database's stamp, and may be empty.
func (x *idRefill) step(ctx context.Context, rows string, away error) (*idReserve, error) {
	if time.Since(x.checked) >= sequenceEvery && x.seen.covers(rows) {
		x.checked = time.Now()
	}
	recent := time.Since(x.checked) < sequenceEvery
	if recent && x.absent {
		return newIDReserve(), nil
	}
	ctx, cancel := context.WithTimeout(ctx, refillTimeout)
	defer cancel()
	reserve, _, err := x.store.load(ctx)
	if err != nil || recent && !reserve.low() {
		return reserve, err
	}
	if away != nil {
		return reserve, away
	}
	for more := true; more && err == nil; {
		more, err = x.draw(ctx, &reserve)
	}
	x.seen.record(rows, err == nil)
	return reserve, err
}

// draw compares the reserve with its sequence, and adds one draw. It updates *last, and reports whether the reserve can take more.
func (x *idRefill) draw(ctx context.Context, last **idReserve) (more bool, err error) {
	size, _ := x.from.IDReserve(x.table)
	var sequence source.Sequence
	var failed error
	reserve, err := x.store.update(ctx, func(r *idReserve) bool {
		if sequence, failed = x.from.Sequence(ctx, x.table, r.Ranges); failed != nil {
			return false
		}
		before := *r
		if sequence.Name == r.Sequence && sequence.Left > 0 && sequence.Last < r.Given {
			x.discards = maxDiscards
		}
		discarded := r.follow(&sequence)
		r.aim(size, &sequence)
		return discarded || before.Sequence != "" && (r.Target != before.Target || r.Given != before.Given)
	})
	x.absent = errors.Is(failed, source.ErrNoIDs)
	if x.absent {
		x.checked, *last = time.Now(), newIDReserve()
		return false, nil
	}
	if err = errors.Join(err, failed); err != nil {
		return false, err
	}
	x.checked = time.Now()
	n := min(reserve.lacks(), refillIDs)
	switch {
	case sequence.Behind:
		(*last).Ranges = reserve.Ranges
		return false, errSequenceBehind
	case n == 0:
		*last = reserve
		return false, nil
	case !sequence.Started: // where it begins is known only after the first value
		n = 1
	}
	ids, err := x.from.NextIDs(ctx, x.table, int(n))
	if err != nil {
		return false, err
	}
	next, err := x.store.update(ctx, func(r *idReserve) bool {
		if r.Sequence != reserve.Sequence || r.Step != reserve.Step {
			r.Ranges, r.Given = nil, reserve.Given
		}
		r.Sequence, r.Step, r.Target = reserve.Sequence, reserve.Step, reserve.Target
		r.add(ids)
		return true
	})
	if err != nil {
		return false, err
	}
	*last = next
	return next.lacks() > 0, nil
}
