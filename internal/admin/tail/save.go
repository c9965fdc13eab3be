package tail

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"iter"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/backup/repo"
)

// sortedKeys is how many written keys of a space and partition are sorted at a time. More take further scans.
const sortedKeys = 100_000

// Save writes the tail of a replaced primary to w. The grid must be sealed, or the tail may grow afterwards. ended is the
// promotion that has replaced it. Two copies of the grid are made below the directory temp, or the system's if that is "".
// After an error the file has no last line, and a recovery refuses it.
func Save(ctx context.Context, w io.Writer, g *grid.Grid, r *repo.Repository, ended repo.Promotion, temp string) (counts Counts, err error) {
	err = withStates(temp, func(fork, lost *state) (err error) {
		if err := lost.copyGrid(ctx, g); err != nil {
			return fmt.Errorf("tail: copy the old primary: %w", err)
		}
		if fork.account, fork.parts, err = r.RestoreFork(ctx, fork.store, ended.Fork); err != nil {
			return err
		}
		if err := fork.open(); err != nil {
			return err
		}
		out := bufio.NewWriter(w)
		s := saver{fork: fork, lost: lost, out: json.NewEncoder(out), now: time.Now(), sortedKeys: sortedKeys}
		s.out.SetEscapeHTML(false)
		err = s.save(ctx, Header{Format: format, Cluster: ended.Fork.Cluster, Site: ended.From, Generation: ended.Generation, Fork: ended.Fork.At})
		counts = s.counts
		return cmp.Or(err, out.Flush())
	})
	return counts, err
}

// saver writes the differences between two states.
type saver struct {
	fork, lost *state
	out        *json.Encoder
	now        time.Time
	sortedKeys int
	counts     Counts
}

func (s *saver) save(ctx context.Context, h Header) error {
	if len(s.fork.parts) != len(s.lost.parts) {
		return fmt.Errorf("tail: the grid has %d partitions and the fork %d, so it is not the old primary (check --addr)", len(s.lost.parts), len(s.fork.parts))
	}
	lines, err := accountLines(s.fork.account, s.lost.account, s.now)
	if err != nil {
		return err
	}
	for _, l := range append([]Line{{Tail: &h}}, lines...) {
		if err := s.write(&l); err != nil {
			return err
		}
	}
	// All writes precede all deletions. An ordered sink gets the lines in this order, and a row that is deleted before the
	// rows that referred to it have been written would cascade to them.
	for _, lines := range []func(*spaceSaver, context.Context) error{(*spaceSaver).writes, (*spaceSaver).deletions} {
		for p := range s.lost.parts {
			if err := s.partition(ctx, space.PartitionID(p), lines); err != nil {
				return err
			}
		}
	}
	return s.write(&Line{End: &s.counts})
}

// write writes a line, unless a store has failed: its sequences have then ended early, which looks like deletions.
func (s *saver) write(l *Line) error {
	if err := cmp.Or(s.fork.err, s.lost.err); err != nil {
		return err
	}
	s.counts.add(l)
	return s.out.Encode(l)
}

func (s *saver) partition(ctx context.Context, p space.PartitionID, lines func(*spaceSaver, context.Context) error) error {
	known, spaces := s.known(ctx, p), s.lost.account.Spaces()
	for i := range spaces {
		x := spaceSaver{saver: s, p: p, known: known, lostSpace: &spaces[i], forkSpace: named(s.fork.account.Spaces(), spaces[i].Name)}
		if err := lines(&x, ctx); err != nil {
			return err
		}
	}
	return nil
}

// known returns a seq up to which the old site surely has had the changes of a partition. A cold start from a store that was
// behind loses changes, so after one only the versions that are left prove anything.
func (s *saver) known(ctx context.Context, p space.PartitionID) (seq space.Seq) {
	if at := s.lost.parts[p].Position; at.History == s.fork.parts[p].Position.History {
		return at.Seq
	}
	spaces := s.lost.account.Spaces()
	for i := range spaces {
		for e := range s.lost.entries(ctx, p, &spaces[i]) {
			seq = max(seq, e.Version)
		}
	}
	return seq
}

// spaceSaver writes the differences of one space in one partition.
type spaceSaver struct {
	*saver
	p                    space.PartitionID
	known                space.Seq
	forkSpace, lostSpace *space.Definition // forkSpace is nil for a new space
}

// pairs yields each key's entry at the fork and its lost one. Either may be nil.
func (x *spaceSaver) pairs(ctx context.Context) iter.Seq2[*space.Entry, *space.Entry] {
	return join(x.fork.entries(ctx, x.p, x.forkSpace), x.lost.entries(ctx, x.p, x.lostSpace), byKey)
}

func (x *spaceSaver) deletions(ctx context.Context) error {
	for fork, lost := range x.pairs(ctx) {
		if lost != nil {
			continue
		}
		if err := x.deleted(fork); err != nil {
			return err
		}
	}
	return nil
}

// writes saves the written entries in the order in which they are taken. The stores are in the order of keys, so each scan
// selects the next sortedKeys of them.
func (x *spaceSaver) writes(ctx context.Context) error {
	for from := uint64(0); ; {
		next := lowest{limit: x.sortedKeys}
		for fork, lost := range x.pairs(ctx) {
			if lost != nil && lost.Order >= from && written(fork, lost) {
				next.add(lost)
			}
		}
		for _, k := range next.sorted() {
			if err := x.written(ctx, k.key); err != nil {
				return err
			}
			from = k.order + 1
		}
		if !next.cut {
			return nil
		}
	}
}

func (x *spaceSaver) line(key []byte, fork, lost *space.Entry) Entry {
	return Entry{
		Space: x.lostSpace.Name, Key: key, Skip: skipReason(x.lostSpace),
		Fork: valueOf(fork, x.lost.zero(x.p, x.now)), Lost: valueOf(lost, x.lost.zero(x.p, x.now)),
	}
}

func (x *spaceSaver) deleted(fork *space.Entry) error {
	if fork.Deadline != space.Never && fork.Deadline <= x.lost.parts[x.p].Clock {
		return nil // its lease ends at the new primary too
	}
	e := x.line(fork.Key, fork, nil)
	if fork.Version > x.known {
		e.Skip = cmp.Or(e.Skip, skipUnknown)
	}
	return x.write(&Line{Entry: &e})
}

func (x *spaceSaver) written(ctx context.Context, key []byte) error {
	fork, lost := x.fork.entry(x.p, x.forkSpace, key), x.lost.entry(x.p, x.lostSpace, key)
	e := x.line(key, fork, lost)
	if lost == nil || !lost.Kind.IsStructure() { // nil only if the store has failed, which write reports
		return x.write(&Line{Entry: &e})
	}
	pairs := func(base *space.Entry) elementPairs {
		return join(x.fork.elements(ctx, x.p, x.forkSpace, base), x.lost.elements(ctx, x.p, x.lostSpace, lost), byElementID(lost.Kind))
	}
	// No request removes a stream's records by their IDs, or lowers its counters, so such a stream is written whole. So is a
	// structure whose lease at the fork will end, since the new primary may then have nothing to add to.
	e.Whole = fork == nil || fork.Kind != lost.Kind || fork.Deadline != space.Never && fork.Deadline != lost.Deadline ||
		lost.Kind == space.KindStream && (fork.Order != lost.Order || removesAny(pairs(fork)))
	base := fork
	if e.Whole {
		base = nil
	}
	return structureLines(e, lost.Kind, e.Whole || !sameRoot(fork, lost), pairs(base), func(part *Entry) error { return x.write(&Line{Entry: part}) })
}
