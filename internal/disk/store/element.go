package store

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/structure"
)

// The elements of a structure are rows under the order number of its entry. A structure that is created again has a
// new number, so its rows do not lie among the tombstones of its predecessors.

const (
	structurePrefix = spacePrefix + 8 // and order

	// The byte after that prefix says what follows it.
	plainID  = 0 // the element's ID
	hashedID = 1 // its SHA-256; the row has the ID

	// maxPlainID is the longest member or field name in a key. The IDs of lists and streams are never hashed, since
	// ranges of them are removed.
	maxPlainID = 1024

	// maxPointDeletes is the number of rows up to which a removal deletes them one by one. Range tombstones slow down
	// every read until they are compacted, and a queue removes its list thousands of times a second.
	maxPointDeletes = 1024
)

// Element is an element of a structure as the store has it.
type Element struct {
	Space space.ID
	Order uint64 // of the structure's entry
	Kind  space.Kind
	structure.Element
}

func appendStructureKey(dst []byte, p space.PartitionID, generation uint8, id space.ID, order uint64) []byte {
	return binary.BigEndian.AppendUint64(appendSpaceKey(dst, kindElement, p, generation, id), order)
}

// appendElementID completes the key of a row, and returns the ID if the row has to hold it.
func appendElementID(dst []byte, kind space.Kind, id []byte) (key, long []byte) {
	if len(id) <= maxPlainID || kind == space.KindList || kind == space.KindStream {
		return append(append(dst, plainID), id...), nil
	}
	sum := sha256.Sum256(id)
	return append(append(dst, hashedID), sum[:]...), id
}

// CompareElementIDs orders the elements of a structure as Snapshot.Elements passes them.
func CompareElementIDs(kind space.Kind, a, b []byte) int {
	if max(len(a), len(b)) > maxPlainID {
		a, _ = appendElementID(nil, kind, a)
		b, _ = appendElementID(nil, kind, b)
	}
	return slices.Compare(a, b)
}

// decodeElement reads a row, which the element aliases.
func decodeElement(key, value []byte) (x Element, err error) {
	if len(key) <= structurePrefix || len(value) < 2 {
		return x, &CorruptError{Record: "element", Reason: "length"}
	}
	x.Space, x.Order = space.ID(binary.BigEndian.Uint32(key[generationPrefix:])), binary.BigEndian.Uint64(key[spacePrefix:])
	if x.Kind = space.Kind(value[1]); value[0] > recordFormat || x.Kind > space.KindStream {
		return x, newer("element", value)
	}
	d := decoder{b: value[2:]}
	if x.ID = key[structurePrefix+1:]; key[structurePrefix] == hashedID {
		n := d.uvarint()
		x.ID = d.b[:min(n, uint64(len(d.b)))]
		d.skip(n)
	}
	if x.Value = d.b; d.failed || !x.Kind.IsStructure() {
		return x, &CorruptError{Record: fmt.Sprintf("element in space %d", x.Space), Reason: "fields"}
	}
	return x, nil
}

// ApplyElements does to the elements what a change says: a change of elements, or the removal of a structure. It
// ignores other changes. A removal of several elements does not see those that the same transaction has put, so the
// caller leaves out what structchange.Superseded names.
func (tx *Tx) ApplyElements(p space.PartitionID, generation uint8, c *space.Change) error {
	if !c.Kind.IsStructure() {
		return nil
	}
	tx.structures = true
	tx.key = appendStructureKey(tx.key[:0], p, generation, c.Space, c.Order)
	if c.Op == space.Removed {
		return tx.deleteRows(tx.key, after(tx.key))
	}
	var long []byte
	tx.key, long = appendElementID(tx.key, c.Kind, c.Element)
	switch c.Op {
	case space.ElementPut:
		if tx.value = append(tx.value[:0], recordFormat, byte(c.Kind)); long != nil {
			tx.value = append(binary.AppendUvarint(tx.value, uint64(len(long))), long...)
		}
		tx.value = append(tx.value, c.Value...)
		return tx.batch.Set(tx.key, tx.value, nil)
	case space.ElementRemoved:
		return tx.batch.Delete(tx.key, nil)
	case space.ElementsRemoved:
		return tx.deleteRows(tx.key, slices.Concat(tx.key[:structurePrefix+1], c.Value, []byte{0}))
	default:
		return nil
	}
}

// deleteRows removes the rows that were in a range of keys before the transaction.
func (tx *Tx) deleteRows(begin, end []byte) error {
	rows := 0
	err := scanRange(context.Background(), tx.s.db, begin, end, func(key, _ []byte) error {
		if rows++; rows > maxPointDeletes {
			return errEnough
		}
		return tx.batch.Delete(key, nil)
	})
	if errors.Is(err, errEnough) {
		return tx.batch.DeleteRange(begin, end, nil)
	}
	return err
}

// ScanElements calls fn for all elements of a generation of a partition, ordered by space and by the order number
// of their entries. The element is valid during the call only. It stops at the first error, which it returns.
func (n *Snapshot) ScanElements(ctx context.Context, p space.PartitionID, generation uint8, fn func(*Element) error) error {
	return n.scanElements(ctx, appendGeneration(nil, kindElement, p, generation), fn)
}

// Elements is ScanElements for the structure whose entry has an order number.
func (n *Snapshot) Elements(ctx context.Context, p space.PartitionID, generation uint8, id space.ID, order uint64, fn func(*Element) error) error {
	return n.scanElements(ctx, appendStructureKey(nil, p, generation, id, order), fn)
}

func (n *Snapshot) scanElements(ctx context.Context, prefix []byte, fn func(*Element) error) error {
	var x Element // one for all calls
	return scan(ctx, n.at, prefix, func(key, value []byte) (err error) {
		if x, err = decodeElement(key, value); err != nil {
			return err
		}
		return fn(&x)
	})
}
