package store

import (
	"encoding/binary"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/disk/folder"
	"github.com/spacegrid/spacegrid/internal/encoding/structure"
)

// putList writes the list with an order number, with so many elements and an entry that counts claimed.
func putList(tx *Tx, order uint64, elements, claimed int) error {
	root := structure.Root{Elements: claimed}
	err := tx.Put(0, 0, 1, []byte{byte(order)}, &Row{Kind: space.KindList, Version: 1, Order: order, Value: root.Append(nil, structure.List)})
	for i := range uint64(elements) {
		id := binary.BigEndian.AppendUint64(nil, 1<<63+i)
		err = errors.Join(err, tx.ApplyElements(0, 0, &space.Change{Op: space.ElementPut, Kind: space.KindList, Space: 1, Order: order, Element: id}))
	}
	return err
}

// withPartition opens the store in dir, which has a partition with one space, runs transactions, and closes it.
func withPartition(t *testing.T, dir string, transactions ...func(*Tx) error) {
	t.Helper()
	s, err := Open(Config{Dir: dir, ReserveBytes: -1})
	if err != nil {
		t.Fatal(err)
	}
	err = s.Update(func(tx *Tx) error {
		return errors.Join(tx.SetMark(0, &Mark{History: space.History{1}, Seq: 1}), tx.SetSpace(0, 0, &Space{Definition: space.Definition{ID: 1, Name: "s"}}))
	})
	for _, fn := range transactions {
		err = errors.Join(err, s.Update(fn))
	}
	if err = errors.Join(err, s.Close()); err != nil {
		t.Fatal(err)
	}
}

// A store keeps its format until its first structure. From then on an older program refuses it, and its copies.
func TestTheFirstStructureRaisesTheFormat(t *testing.T) {
	dir, copied := filepath.Join(t.TempDir(), "store"), filepath.Join(t.TempDir(), "copy")
	withPartition(t, dir)
	if text, _ := os.ReadFile(filepath.Join(dir, format.File)); string(text) != format.Text+"2\n" {
		t.Errorf("without a structure the format is %q", text)
	}
	withPartition(t, dir, func(tx *Tx) error { return putList(tx, 1, 3, 3) })
	withPartition(t, dir, func(tx *Tx) error { return tx.s.folder.Copy(t.Context(), copied) })
	older := format
	older.Newest = 0
	for _, dir := range []string{dir, copied} {
		if _, err := folder.Open(folder.Config{Dir: dir, Format: older}, &pebble.Options{}); !errors.Is(err, ErrNewerFormat) {
			t.Errorf("an older program opens %s with %v", dir, err)
		}
		if _, err := Verify(t.Context(), dir, nil); err != nil {
			t.Error(err)
		}
	}
}

// Verify finds a structure that lacks an element.
func TestVerifyCountsElements(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "store")
	withPartition(t, dir, func(tx *Tx) error { return putList(tx, 1, 2, 3) })
	if _, err := Verify(t.Context(), dir, nil); !errors.Is(err, ErrDamaged) || !strings.Contains(err.Error(), "-1 elements") {
		t.Errorf("Verify: %v", err)
	}
}

// Only the removal of a large structure leaves a range tombstone.
func TestSmallStructuresLeaveNoRangeTombstone(t *testing.T) {
	for elements, want := range map[int]int{maxPointDeletes: 0, maxPointDeletes + 1: 1} {
		withPartition(t, filepath.Join(t.TempDir(), "store"), func(tx *Tx) error { return putList(tx, 1, elements, elements) }, func(tx *Tx) error {
			err := tx.ApplyElements(0, 0, &space.Change{Op: space.Removed, Kind: space.KindList, Space: 1, Order: 1})
			ranges, records := 0, tx.batch.Reader()
			for kind, _, _, ok, _ := records.Next(); ok; kind, _, _, ok, _ = records.Next() {
				if kind == pebble.InternalKeyKindRangeDelete {
					ranges++
				}
			}
			if ranges != want {
				t.Errorf("removing %d elements takes %d range deletions", elements, ranges)
			}
			return err
		})
	}
}
