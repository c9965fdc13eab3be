package store

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2"

	"github.com/spacegrid/spacegrid/grid/space"
)

// rewrite changes the record under a key of a store that nobody has open, as a program
// would whose checksum is right, or as a disk does.
func rewrite(t *testing.T, dir string, key []byte, sealed bool, change func(body []byte) []byte) {
	t.Helper()
	c := testConfig(t, nil)
	c.Dir = dir
	s, err := Open(c)
	if err != nil {
		t.Fatal(err)
	}
	value, closer, err := s.db.Get(key)
	if err != nil {
		t.Fatalf("%x: %v", key, err)
	}
	value = append([]byte(nil), value...)
	if sealed {
		body, ok := unseal(value, key)
		if !ok {
			t.Fatalf("%x does not verify", key)
		}
		value = seal(change(append([]byte(nil), body...)), key)
	} else {
		value = change(value)
	}
	if err := errors.Join(closer.Close(), s.db.Set(key, value, pebble.Sync), s.Close()); err != nil {
		t.Fatal(err)
	}
}

// A record that a later program wrote is told from a damaged one: by its checksum. The
// store is neither marked nor set aside, and says what to do. With one bit changed the
// same record is damage.
func TestNewerRecordsAreNotDamaged(t *testing.T) {
	key := []byte("key-0")
	home := space.PartitionOf(key, 4)
	raise := func(body []byte) []byte { body[0]++; return body }
	read := func(s *Store) error { // all that a cold start reads
		n, err := s.Snapshot()
		if err != nil {
			return err
		}
		err = n.Marks(func(p space.PartitionID, m Mark) error {
			if _, err := n.Spaces(p, m.Generation); err != nil {
				return err
			}
			if _, err := n.Unfinished(p, &m); err != nil {
				return err
			}
			return n.Scan(t.Context(), p, m.Generation, func(space.ID, []byte, *Row) error { return nil })
		})
		return errors.Join(err, n.Close())
	}
	for name, x := range map[string]struct {
		key    []byte
		sealed bool
		change func([]byte) []byte
		opens  bool
	}{
		"mark":                {appendMarkKey(nil, home), true, raise, false},
		"mark with more":      {appendMarkKey(nil, home), true, func(b []byte) []byte { return append(b, 1) }, false},
		"transactions":        {appendUnfinishedKey(nil, home), true, raise, false},
		"space":               {appendSpaceKey(nil, kindSpace, home, 0, 1), true, raise, true},
		"space, other shape":  {appendSpaceKey(nil, kindSpace, home, 0, 1), true, func(b []byte) []byte { return append(b, 1) }, true},
		"row":                 {appendRowKey(nil, home, 0, 1, key), false, raise, true},
		"row of another kind": {appendRowKey(nil, home, 0, 1, key), false, func(b []byte) []byte { b[1] = 9; return b }, true},
	} {
		t.Run(name, func(t *testing.T) {
			c := testConfig(t, nil)
			c.Dir = filledStore(t, 20)
			s := mustOpen(t, c)
			m, err := s.Snapshot()
			if err != nil {
				t.Fatal(err)
			}
			mark, err := m.Mark(home)
			left := map[space.PartitionID]*Unfinished{home: {At: mark.Position(), Transactions: []byte("one")}}
			if err = errors.Join(err, m.Close(), s.Leave(left), s.Close()); err != nil {
				t.Fatal(err)
			}
			rewrite(t, c.Dir, x.key, x.sealed, x.change)

			s, err = OpenAnew(c)
			if (err == nil) != x.opens {
				t.Errorf("open: %v", err)
			}
			if err == nil {
				err = errors.Join(read(s), s.Close())
			}
			if !errors.Is(err, ErrNewerFormat) || errors.Is(err, ErrDamaged) || !strings.Contains(err.Error(), "start that version again") {
				t.Errorf("read: %v", err)
			}
			if _, err := Verify(t.Context(), c.Dir, fourPartitions); !errors.Is(err, ErrNewerFormat) || errors.Is(err, ErrDamaged) {
				t.Errorf("verify: %v", err)
			}
			wantSound(t, c.Dir)
		})
	}
}

// wantSound fails the test if a store is marked as damaged, or was set aside.
func wantSound(t *testing.T, dir string) {
	t.Helper()
	beside, err := filepath.Glob(dir + ".damaged-*")
	if err != nil || len(beside) > 0 {
		t.Errorf("set aside: %v, %v", beside, err)
	}
	if _, err := os.Stat(filepath.Join(dir, "DAMAGED")); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("marked as damaged: %v", err)
	}
}

// A later program has room: for what it keeps of an entry in the row, for everything else in
// records of the whole store. This one passes over both and reads the rest as it was.
func TestRoomForALaterProgram(t *testing.T) {
	c := testConfig(t, nil)
	c.Dir = filledStore(t, 20)
	fields := []byte{7, 2, 'h', 'i', 0xac, 2, 0} // 7 with two bytes, 300 with none
	for i := range 20 {
		key := fmt.Appendf(nil, "key-%d", i)
		rewrite(t, c.Dir, appendRowKey(nil, space.PartitionOf(key, 4), 0, 1, key), false, func(b []byte) []byte {
			at := len(b) - len(key) // the value is the key
			b[1] |= rowFields
			return slices.Concat(b[:at], []byte{byte(len(fields))}, fields, b[at:])
		})
	}
	s := mustOpen(t, c)
	if err := s.SetMeta("partition 2 of a later program", []byte("anything")); err != nil {
		t.Fatal(err)
	}
	n, err := s.Snapshot()
	if err != nil {
		t.Fatal(err)
	}
	rows := 0
	for p := range space.PartitionID(4) {
		err = errors.Join(err, n.Scan(t.Context(), p, 0, func(_ space.ID, key []byte, r *Row) error {
			rows++
			if !bytes.Equal(r.Value, key) || r.Kind != space.KindBytes || r.Order != 1 || fmt.Sprintf("key-%d", r.Version-1) != string(key) {
				t.Errorf("%s reads as %+v", key, r)
			}
			return nil
		}))
	}
	if err := errors.Join(err, n.Close(), s.Close()); err != nil || rows != 20 {
		t.Errorf("%d rows, %v", rows, err)
	}
	if v, err := Verify(t.Context(), c.Dir, fourPartitions); err != nil || count(v) != 20 {
		t.Errorf("verify: %v", err)
	}
	if _, ok := decodeRow([]byte{recordFormat, rowFields, 1, 1, 0, 0, 9, 'x'}); ok {
		t.Error("a row is read whose fields are cut short")
	}
}

// A key of a kind that only a later program has is no damage either.
func TestVerifyMeetsANewerKind(t *testing.T) {
	c := testConfig(t, nil)
	c.Dir = filledStore(t, 4)
	s := mustOpen(t, c)
	err := s.Update(func(tx *Tx) error { return tx.batch.Set([]byte("q"), []byte("?"), nil) })
	if err = errors.Join(err, s.Close()); err != nil {
		t.Fatal(err)
	}
	if _, err := Verify(t.Context(), c.Dir, fourPartitions); !errors.Is(err, ErrNewerFormat) || errors.Is(err, ErrDamaged) || !strings.Contains(err.Error(), "key 71") {
		t.Errorf("verify: %v", err)
	}
}

// A transaction that meets a later program's record writes nothing, and the store goes on.
func TestATransactionMeetsANewerRecord(t *testing.T) {
	c := testConfig(t, nil)
	c.Dir = filledStore(t, 20)
	key := appendSpaceKey(nil, kindSpace, 1, 0, 1)
	rewrite(t, c.Dir, key, true, func(b []byte) []byte { b[0]++; return b })
	s := mustOpen(t, c)
	err := s.Update(func(tx *Tx) error {
		_, _, err := tx.Space(1, 0, 1)
		return err
	})
	if !errors.Is(err, ErrNewerFormat) || s.folder.Err() != nil {
		t.Errorf("%v, and the store has failed with %v", err, s.folder.Err())
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	wantSound(t, c.Dir)
}
