package writer

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"hash/maphash"
	"log/slog"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/datapump"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/disk/store"
)

// Linger suits a member's own store: groups ask for what it has less often than this, and
// every batch is synced to the disk that their logs are on.
const Linger = 100 * time.Millisecond

// Writer writes the changes of partitions into a store. All methods may be
// called concurrently; the store runs them one after the other.
type Writer struct {
	store *store.Store
	log   *slog.Logger
	// bind carries out fences: see Fence.
	bind func(func(*store.Tx) error) error
	// content is a digest of what determines what the writer is given; zero is everything.
	content [16]byte
}

var (
	_ datapump.Sink        = (*Writer)(nil)
	_ datapump.Resyncer    = (*Writer)(nil)
	_ datapump.DeadLetters = (*Writer)(nil)
)

// New returns a writer over an open store, which stays the caller's to close.
// A nil logger discards what an operator should know. If the store keeps a journal,
// every change that is written is noted there in the same transaction.
func New(s *store.Store, log *slog.Logger) *Writer {
	if log == nil {
		log = slog.New(slog.DiscardHandler)
	}
	return &Writer{store: s, log: log, bind: s.UpdateSoon}
}

// NewShared returns a writer for pumps that outlive this process: those of members
// that reach it over a network. content says, in any form, what determines what they give
// of the grid, such as some spaces or a filter; empty is everything. A partition that was
// written under another content is replaced from an image.
func NewShared(s *store.Store, log *slog.Logger, content string) *Writer {
	w := New(s, log)
	w.bind = s.Update
	if content != "" {
		sum := sha256.Sum256([]byte(content))
		w.content = [16]byte(sum[:])
	}
	return w
}

// Fence binds a partition to a history and an epoch and returns its watermark,
// as datapump.Sink says.
//
// It does not wait for the disk, unless the writer is shared. Whoever could be kept
// out by a fence writes through the same open store, and nothing later is durable
// before the fence is; a crash that undoes it has ended everybody. Only pumps in
// other processes live on, and what kept them out has to as well.
func (w *Writer) Fence(ctx context.Context, f datapump.Fence) (datapump.Standing, error) {
	if err := ctx.Err(); err != nil {
		return datapump.Standing{}, err
	}
	var standing datapump.Standing
	err := w.bind(func(tx *store.Tx) error {
		m, err := tx.Mark(f.Partition)
		if err != nil {
			return err
		}
		bound, err := w.accept(m, &f)
		if err != nil {
			return err
		}
		if standing, err = stand(tx, f.Partition, m.Seq); err != nil {
			return err
		}
		if bound == m {
			return nil
		}
		return tx.SetMark(f.Partition, &bound)
	})
	return standing, err
}

// accept returns m as f binds it, or says why the partition cannot go on from there.
func (w *Writer) accept(m store.Mark, f *datapump.Fence) (store.Mark, error) {
	if err := admit(&m, f.History, f.Epoch); err != nil {
		return m, err
	}
	empty := m.History.IsZero()
	switch {
	case m.History == f.History:
	case empty && f.Origin.History.IsZero():
		// Nothing is what a history that began with nothing holds at Seq 0.
	case !empty && m.Position() == f.Origin:
	default:
		return m, &datapump.ForeignError{Partition: f.Partition, Stored: m.Position(), Offered: f.History}
	}
	if empty {
		m.Content = w.content
	}
	m.History, m.Epoch = f.History, f.Epoch
	err := w.checkContent(f.Partition, &m)
	return m, err
}

// checkContent fails with a *datapump.OutdatedError if the rows of a partition are not
// those that the present settings lead to.
func (w *Writer) checkContent(p space.PartitionID, m *store.Mark) error {
	if m.Content != w.content {
		return &datapump.OutdatedError{Partition: p, Offered: m.History}
	}
	return nil
}

// admit refuses whoever comes with a lower epoch than one that was there.
func admit(m *store.Mark, h space.History, e space.Epoch) error {
	if m.History == h && m.Epoch > e || m.Build.History == h && m.Build.Epoch > e {
		return fmt.Errorf("%w: epoch %d, here is %d", datapump.ErrFenced, max(m.Epoch, m.Build.Epoch), e)
	}
	return nil
}

// Apply writes a batch as datapump.Sink says. A batch has at most one section
// for each partition.
func (w *Writer) Apply(ctx context.Context, b *datapump.Batch) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	return w.store.Update(func(tx *store.Tx) error {
		seen := make(map[space.PartitionID]struct{}, len(b.Sections))
		for i := range b.Sections {
			s := &b.Sections[i]
			if _, twice := seen[s.Partition]; twice {
				panic(fmt.Sprintf("writer: a batch has two sections of partition %d", s.Partition))
			}
			seen[s.Partition] = struct{}{}
			if err := w.writeSection(tx, s); err != nil {
				return &datapump.PartitionError{Partition: s.Partition, Err: err}
			}
		}
		return nil
	})
}

// writeSection checks that a section continues what is stored, and writes it.
func (w *Writer) writeSection(tx *store.Tx, s *datapump.Section) error {
	m, err := tx.Mark(s.Partition)
	if err != nil {
		return err
	}
	if err := admit(&m, s.History, s.Epoch); err != nil {
		return err
	}
	if m.History != s.History {
		return &datapump.ForeignError{Partition: s.Partition, Stored: m.Position(), Offered: s.History}
	}
	if err := w.checkContent(s.Partition, &m); err != nil {
		return err
	}
	switch {
	case s.After > m.Seq:
		return &datapump.GapError{Partition: s.Partition, Has: m.Seq, After: s.After}
	case s.Through <= m.Seq:
		return nil
	}
	if err := checkSettled(tx, s); err != nil {
		return err
	}
	sw := sectionWriter{tx: tx, partition: s.Partition, history: m.History, generation: m.Generation, spaces: map[space.ID]*counted{}}
	ordered, replaced := byKey(s.Changes)
	for i, c := range ordered {
		if c.Seq > m.Seq {
			if err := sw.write(c, i < replaced); err != nil {
				return err
			}
		}
	}
	if err := sw.finish(s.Changes, m.Seq); err != nil {
		return err
	}
	for i := range s.Dead {
		if l := &s.Dead[i]; l.Seq > m.Seq {
			if err := putLetter(tx, s.Partition, l); err != nil {
				return err
			}
		}
	}
	m.Seq, m.Epoch, m.Clock = s.Through, s.Epoch, s.Clock
	return tx.SetMark(s.Partition, &m)
}

// byKey returns changes in the order of their keys, those of one key as they came: writing
// keys that lie side by side costs the store less. Before them stand so many that are replaced,
// which need no row. Where a space itself changes, everything stays in its place.
func byKey(changes []space.Change) (ordered []*space.Change, replaced int) {
	ordered = make([]*space.Change, len(changes))
	apart, transactions := true, false
	for i := range changes {
		c := &changes[i]
		ordered[i] = c
		apart = apart && c.Op != space.Defined && c.Op != space.Dropped
		transactions = transactions || c.More > 0
	}
	if !apart {
		return ordered, 0
	}
	if transactions { // the pump has folded the others
		replaced = replacedFirst(ordered)
	}
	slices.SortFunc(ordered[replaced:], func(a, b *space.Change) int {
		if a.Space != b.Space {
			return cmp.Compare(a.Space, b.Space)
		}
		if order := bytes.Compare(a.Key, b.Key); order != 0 {
			return order
		}
		return cmp.Compare(a.Seq, b.Seq)
	})
	return ordered, replaced
}

// replacedFirst moves the changes to the front of whose row a later one leaves nothing, and returns how
// many they are. Both parts keep their order. A hot entry has thousands of them in a section.
func replacedFirst(changes []*space.Change) int {
	seed := maphash.MakeSeed()
	last := make(map[uint64]*space.Change, len(changes)/2) // of two entries with one hash, the later
	var replaced []*space.Change
	rest := len(changes)
	for _, c := range slices.Backward(changes) {
		hash := maphash.Bytes(seed, c.Key) + uint64(c.Space)
		later := last[hash]
		if later != nil && later.Space == c.Space && bytes.Equal(later.Key, c.Key) {
			replaced = append(replaced, c)
			continue
		}
		if later == nil && c.Op != space.Claimed {
			last[hash] = c
		}
		rest--
		changes[rest] = c
	}
	slices.Reverse(replaced)
	return copy(changes, replaced)
}

// sectionWriter writes the changes of one partition in one transaction, and
// keeps what it knows of the spaces they touch.
type sectionWriter struct {
	tx         *store.Tx
	partition  space.PartitionID
	history    space.History
	generation uint8
	spaces     map[space.ID]*counted
}

// counted is a space while a section is written.
type counted struct {
	store.Space
	defined bool
	// changed says that its record has to be written again, and redefined that its definition has changed too.
	changed, redefined bool
}

// write counts a change, and writes its row unless the same transaction replaces that.
func (w *sectionWriter) write(c *space.Change, replaced bool) error {
	err := w.tx.Journal(&store.Journaled{
		Partition: w.partition, Change: space.Position{History: w.history, Seq: c.Seq}, Op: c.Op, Space: c.Space, Key: c.Key,
	})
	if err != nil {
		return err
	}
	sp, err := w.space(c.Space)
	if err != nil {
		return err
	}
	if !sp.defined && c.Op == space.Dropped {
		return nil // of a space that this sink does not get
	}
	if !sp.defined && c.Op != space.Defined {
		return datapump.ErrNewSpace
	}
	switch c.Op {
	case space.Claimed:
		return nil // a claim does not outlive the grid: the row stays as it is
	case space.ElementPut, space.ElementRemoved, space.ElementsRemoved:
		return nil // see finish
	case space.Written, space.Updated, space.Released:
		if c.Op == space.Written {
			sp.Entries, sp.changed = sp.Entries+1, true
		}
		if replaced {
			return nil
		}
		return w.tx.Put(w.partition, w.generation, c.Space, c.Key, &store.Row{
			Kind: c.Kind, Version: c.Seq, Order: c.Order, Deadline: c.Deadline, Value: c.Value,
			Attempts: max(uint64(c.Attempts), uint64(c.Stamp)),
		})
	case space.Removed:
		// A removal without a version before it is of an entry that was written
		// in the same section, and was not counted.
		if c.Previous != 0 && sp.Entries > 0 {
			sp.Entries, sp.changed = sp.Entries-1, true
		}
		return w.tx.Delete(w.partition, w.generation, c.Space, c.Key)
	case space.Defined:
		def, err := space.DecodeDefinition(c.Value)
		if err != nil {
			return err
		}
		sp.Definition, sp.defined, sp.changed, sp.redefined = def, true, true, true
		return nil
	case space.Dropped:
		*sp = counted{}
		return w.tx.DropSpace(w.partition, w.generation, c.Space)
	}
	// It was never in the store, which is none the worse for it.
	return fmt.Errorf("writer: change %d is of kind %d, which this version does not know (run the same version as the members)", c.Seq, c.Op)
}

func (w *sectionWriter) space(id space.ID) (*counted, error) {
	if sp := w.spaces[id]; sp != nil {
		return sp, nil
	}
	s, ok, err := w.tx.Space(w.partition, w.generation, id)
	if err != nil {
		return nil, err
	}
	sp := &counted{Space: s, defined: ok}
	w.spaces[id] = sp
	return sp, nil
}

// finish follows the calls of write for the changes above a Seq. It writes their elements, and the spaces whose
// record has changed.
func (w *sectionWriter) finish(changes []space.Change, above space.Seq) error {
	if err := w.writeElements(changes, above); err != nil {
		return err
	}
	for id, sp := range w.spaces {
		var err error
		switch {
		case !sp.changed || !sp.defined:
		case sp.redefined:
			err = w.tx.SetSpace(w.partition, w.generation, &sp.Space)
		default:
			err = w.tx.SetEntries(w.partition, w.generation, id, sp.Entries)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// Forget removes everything the store holds of a partition that this member no
// longer has a replica of, and returns once that is durable. The partition must
// have been removed from the pump.
func (w *Writer) Forget(ctx context.Context, p space.PartitionID) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	return w.store.Update(func(tx *store.Tx) error { return tx.Drop(p) })
}
