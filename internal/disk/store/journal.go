package store

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2"

	"github.com/spacegrid/spacegrid/grid/space"
)

// metaJournal is the record that says that a store keeps a journal.
const metaJournal = "journal"

// Journaled is a change as it was applied to the store.
type Journaled struct {
	Partition space.PartitionID
	Change    space.Position // history and seq
	Op        space.ChangeOp
	Space     space.ID
	Key       []byte
}

// KeepJournal has the store note, from now on and for all its life, every change that
// is applied to it. What is applied twice leaves rows that look as if it had been
// once; in the journal it shows, because no entry there replaces another. It is for
// proofs: the journal grows without end, and no flag or setting leads here.
func (s *Store) KeepJournal() error {
	if err := s.SetMeta(metaJournal, nil); err != nil {
		return err
	}
	s.journaling.Store(true)
	return nil
}

// findJournal finds out whether the store keeps a journal.
func (s *Store) findJournal() error {
	_, err := s.Meta(metaJournal)
	s.journaling.Store(err == nil)
	if errors.Is(err, ErrNoMeta) {
		return nil
	}
	return err
}

// Journal notes a change in the transaction that applies it, if the store keeps a
// journal.
func (tx *Tx) Journal(c *Journaled) error {
	if !tx.s.journaling.Load() {
		return nil
	}
	if tx.journaled == 0 {
		last, err := tx.s.lastJournaled()
		if err != nil {
			return err
		}
		tx.journaled = last
	}
	tx.journaled++
	tx.key = appendJournalKey(tx.key[:0], tx.journaled)
	tx.value = seal(c.append(tx.value[:0]), tx.key)
	return tx.batch.Set(tx.key, tx.value, nil)
}

// lastJournaled returns the number of the last entry. Transactions run one after the
// other, so the next one is the caller's.
func (s *Store) lastJournaled() (uint64, error) {
	begin := []byte{kindJournal}
	it, err := s.db.NewIter(&pebble.IterOptions{LowerBound: begin, UpperBound: after(begin)})
	if err != nil {
		return 0, fmt.Errorf("store: read the journal: %w", err)
	}
	var last uint64
	if it.Last() {
		if key := it.Key(); len(key) == journalKeyBytes {
			last = binary.BigEndian.Uint64(key[1:])
		} else {
			err = &CorruptError{Record: "journal", Reason: "key"}
		}
	}
	return last, errors.Join(err, it.Close())
}

const journalKeyBytes = 1 + 8

func appendJournalKey(dst []byte, number uint64) []byte {
	return binary.BigEndian.AppendUint64(append(dst, kindJournal), number)
}

func (c *Journaled) append(dst []byte) []byte {
	dst = append(dst, recordFormat)
	dst = binary.AppendUvarint(dst, uint64(c.Partition))
	dst = append(dst, c.Change.History[:]...)
	dst = binary.AppendUvarint(dst, uint64(c.Change.Seq))
	dst = append(dst, byte(c.Op))
	dst = binary.AppendUvarint(dst, uint64(c.Space))
	return append(dst, c.Key...)
}

// openJournaled reads an entry; its key aliases value.
func openJournaled(key, value []byte) (c Journaled, err error) {
	corrupt := &CorruptError{Record: fmt.Sprintf("entry %x of the journal", key), Reason: "checksum or fields"}
	body, ok := unseal(value, key)
	if !ok || len(key) != journalKeyBytes || len(body) == 0 {
		return c, corrupt
	}
	if body[0] != recordFormat {
		return c, newer(corrupt.Record, body)
	}
	d := decoder{b: body[1:]}
	c.Partition = space.PartitionID(d.uvarint())
	if len(d.b) < len(c.Change.History) {
		return c, corrupt
	}
	d.b = d.b[copy(c.Change.History[:], d.b):]
	c.Change.Seq = space.Seq(d.uvarint())
	if len(d.b) == 0 {
		return c, corrupt
	}
	c.Op, d.b = space.ChangeOp(d.b[0]), d.b[1:]
	c.Space, c.Key = space.ID(d.uvarint()), d.b
	if d.failed {
		return c, corrupt
	}
	return c, nil
}

// Journal calls fn for every entry of the journal, in the order in which they were
// applied. The entry is valid during the call only. It fails if the store keeps none,
// and stops at the first error, which it returns.
func (n *Snapshot) Journal(ctx context.Context, fn func(*Journaled) error) error {
	if !n.s.journaling.Load() {
		return fmt.Errorf("%w: it keeps no journal", ErrNoMeta)
	}
	return scan(ctx, n.at, []byte{kindJournal}, func(key, value []byte) error {
		c, err := openJournaled(key, value)
		if err != nil {
			return err
		}
		return fn(&c)
	})
}
