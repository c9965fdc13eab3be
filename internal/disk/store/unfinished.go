package store

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2"

	"github.com/spacegrid/spacegrid/grid/space"
)

// Unfinished is what a partition had under way when its member stopped: the
// transactions that no change tells of.
type Unfinished struct {
	// At is where the store stood. Once the partition's mark is elsewhere, the record
	// means nothing any more.
	At space.Position
	// Index is the last entry of the group's log that had been applied, and Clock the
	// partition's then. Of two stores at one position the greater index is the newer.
	Index        uint64
	Clock        space.Time
	Transactions []byte // of space.Partition.Unfinished
}

// Leave replaces what the store has of unfinished transactions and returns once that is
// durable. A partition whose mark is not where its transactions were is passed over.
func (s *Store) Leave(all map[space.PartitionID]*Unfinished) error {
	return s.Update(func(tx *Tx) error {
		err := scan(context.Background(), s.db, []byte{kindUnfinished}, func(key, _ []byte) error {
			return tx.batch.Delete(key, nil)
		})
		if err != nil {
			return err
		}
		for p, u := range all {
			m, err := tx.Mark(p)
			if err != nil {
				return err
			}
			if m.Position() != u.At {
				continue
			}
			key := appendUnfinishedKey(nil, p)
			if err := tx.batch.Set(key, seal(u.append(nil), key), nil); err != nil {
				return err
			}
		}
		return nil
	})
}

// Unfinished returns the transactions that were under way where the mark m of a partition
// stands; the zero Unfinished if there were none.
func (n *Snapshot) Unfinished(p space.PartitionID, m *Mark) (Unfinished, error) {
	key := appendUnfinishedKey(nil, p)
	value, closer, err := n.at.Get(key)
	if errors.Is(err, pebble.ErrNotFound) {
		return Unfinished{}, nil
	}
	if err != nil {
		return Unfinished{}, fmt.Errorf("store: read the unfinished transactions of partition %d: %w", p, err)
	}
	record := fmt.Sprintf("unfinished transactions of partition %d", p)
	body, ok := unseal(value, key)
	u, good := decodeUnfinished(append([]byte(nil), body...))
	switch {
	case !ok:
		err = &CorruptError{Record: record, Reason: "checksum"}
	case !good:
		err = newer(record, body)
	}
	if err = errors.Join(err, closer.Close()); err != nil || u.At != m.Position() {
		return Unfinished{}, err
	}
	return u, nil
}

// append appends the stored form of u: format, history, then seq, index and clock as
// varints, then the transactions to the end.
func (u *Unfinished) append(dst []byte) []byte {
	dst = append(dst, recordFormat)
	dst = append(dst, u.At.History[:]...)
	for _, v := range []uint64{uint64(u.At.Seq), u.Index, uint64(u.Clock)} {
		dst = binary.AppendUvarint(dst, v)
	}
	return append(dst, u.Transactions...)
}

// decodeUnfinished reads the stored form; the transactions alias b.
func decodeUnfinished(b []byte) (u Unfinished, ok bool) {
	if len(b) < 1+len(u.At.History) || b[0] != recordFormat {
		return Unfinished{}, false
	}
	d := decoder{b: b[1+copy(u.At.History[:], b[1:]):]}
	u.At.Seq, u.Index, u.Clock = space.Seq(d.uvarint()), d.uvarint(), space.Time(d.uvarint())
	u.Transactions = d.b
	return u, !d.failed && u.Clock >= 0
}

func appendUnfinishedKey(dst []byte, p space.PartitionID) []byte {
	return binary.BigEndian.AppendUint16(append(dst, kindUnfinished), uint16(p))
}
