package store

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spacegrid/spacegrid/grid/space"
)

// fourPartitions is what the account of the stores below says.
func fourPartitions(account []byte) (int, error) {
	if string(account) != "four" {
		return 0, errors.New("the account does not read")
	}
	return 4, nil
}

// filledStore returns the folder of a closed store with entries of one space in four
// partitions, some of them in tables.
func filledStore(t *testing.T, entries int) string {
	t.Helper()
	c := testConfig(t, nil)
	c.Dir = filepath.Join(t.TempDir(), "store")
	s := mustOpen(t, c)
	if err := s.SetMeta(MetaCluster, []byte("four")); err != nil {
		t.Fatal(err)
	}
	def := space.Definition{ID: 1, Name: "things", Shape: space.ShapeBytes}
	for i := range entries {
		key := fmt.Appendf(nil, "key-%d", i)
		p := space.PartitionOf(key, 4)
		err := s.Update(func(tx *Tx) error {
			return errors.Join(tx.SetSpace(p, 0, &Space{Definition: def}),
				tx.Put(p, 0, 1, key, &Row{Version: space.Seq(i + 1), Order: 1, Value: key}),
				tx.SetMark(p, &Mark{History: space.History{1}, Seq: space.Seq(i + 1), Epoch: 3}))
		})
		if err != nil {
			t.Fatal(err)
		}
		if i == entries/2 {
			if err := s.db.Flush(); err != nil {
				t.Fatal(err)
			}
		}
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	return c.Dir
}

func count(v *Survey) (entries uint64) {
	for _, p := range v.Parts {
		for _, s := range p.Spaces {
			entries += s.Entries
		}
	}
	return entries
}

// A sound store is counted, and left as it is.
func TestVerifyCounts(t *testing.T) {
	dir := filledStore(t, 100)
	for range 2 {
		v, err := Verify(t.Context(), dir, fourPartitions)
		if err != nil {
			t.Fatal(err)
		}
		if count(v) != 100 || len(v.Parts) != 4 || v.Tables == 0 || string(v.Account) != "four" || v.Parts[3].Mark.Epoch != 3 {
			t.Errorf("%d entries in %+v", count(v), v)
		}
	}
}

// Whatever record is not as a writer leaves it is named.
func TestVerifyNamesWhatIsWrong(t *testing.T) {
	key := []byte("key-0")
	home := space.PartitionOf(key, 4)
	row := func(p space.PartitionID, id space.ID, r Row) func(*Tx) error {
		return func(tx *Tx) error { return tx.Put(p, 0, id, key, &r) }
	}
	raw := func(k string, v string) func(*Tx) error {
		return func(tx *Tx) error { return tx.batch.Set([]byte(k), []byte(v), nil) }
	}
	for name, c := range map[string]struct {
		do   func(*Tx) error
		want string
	}{
		"another partition's":   {row((home+1)%4, 1, Row{Version: 1}), fmt.Sprintf(`entry "key-0" of space 1, partition %d: its key belongs to partition %d`, (home+1)%4, home)},
		"an unknown space's":    {row(home, 9, Row{Version: 1}), "space 9"},
		"ahead of its mark":     {row(home, 1, Row{Version: 1000}), "version 1000"},
		"fields that are none":  {row(home, 1, Row{Version: 1, Kind: space.KindFields, Value: []byte{0xc1}}), "key-0"},
		"a mark without a sum":  {raw("w\x00\x01", "none"), "mark of partition 1"},
		"a mark beyond the end": {func(tx *Tx) error { return tx.SetMark(7, &Mark{}) }, "mark of partition 7"},
		"a refused change":      {raw("x\x00\x01\x00\x00\x00\x00\x00\x00\x00\x01", "none"), "refused change"},
		"the account":           {func(tx *Tx) error { k := metaKey(MetaCluster); return tx.batch.Set(k, seal([]byte("?"), k), nil) }, "the account does not read"},
	} {
		dir := filledStore(t, 20)
		c2 := testConfig(t, nil)
		c2.Dir = dir
		s := mustOpen(t, c2)
		if err := errors.Join(s.Update(c.do), s.Close()); err != nil {
			t.Fatal(err)
		}
		if _, err := Verify(t.Context(), dir, fourPartitions); !errors.Is(err, ErrDamaged) || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: %v, want %q", name, err, c.want)
		}
	}
}

// A restored store has what the copy has and shares nothing with it; of a damaged copy
// nothing is restored.
func TestCopyAndRestore(t *testing.T) {
	c := testConfig(t, nil)
	c.Dir = filledStore(t, 100)
	s := mustOpen(t, c)
	root := t.TempDir()
	saved, restored := filepath.Join(root, "copy"), filepath.Join(root, "restored")
	if err := s.Copy(t.Context(), saved); err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(put(s, 0, "later", "value", 101), s.Close()); err != nil {
		t.Fatal(err)
	}
	v, err := Restore(t.Context(), saved, restored, fourPartitions)
	if err != nil || count(v) != 100 {
		t.Fatalf("%d entries are restored, %v", count(v), err)
	}
	if _, err := Restore(t.Context(), saved, restored, fourPartitions); !errors.Is(err, ErrExists) {
		t.Errorf("over what is there: %v", err)
	}
	tables, err := filepath.Glob(filepath.Join(saved, "*.sst"))
	if err != nil || len(tables) == 0 {
		t.Fatal("no table", err)
	}
	b, err := os.ReadFile(tables[0])
	if err != nil {
		t.Fatal(err)
	}
	b[len(b)/2] ^= 1
	if err := os.WriteFile(tables[0], b, 0o644); err != nil {
		t.Fatal(err)
	}
	if _, err := Restore(t.Context(), saved, restored+"2", fourPartitions); !errors.Is(err, ErrDamaged) || !strings.Contains(err.Error(), filepath.Base(tables[0])) {
		t.Errorf("from a damaged copy: %v", err)
	}
	if left, err := os.ReadDir(root); err != nil || len(left) != 2 {
		t.Errorf("there are %v, %v", left, err)
	}
	if _, err := Verify(t.Context(), restored, fourPartitions); err != nil {
		t.Errorf("what was restored before: %v", err)
	}
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := Verify(ended, restored, fourPartitions); !errors.Is(err, context.Canceled) || errors.Is(err, ErrDamaged) {
		t.Errorf("when nobody waits any more: %v", err)
	}
}
