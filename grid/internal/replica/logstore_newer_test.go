package replica

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

func TestNewerIsNotDamaged(t *testing.T) {
	// What a later release wrote keeps the member from starting: nothing is marked as damaged, removed or set aside, and the error says
	// what to do. With a changed bit in the same place it is damage, as before.
	record := func(key []byte) func(*testing.T, vfs.FS, *LogStorage) {
		return func(t *testing.T, _ vfs.FS, s *LogStorage) {
			body, err := s.get(key)
			if err != nil {
				t.Fatal(err)
			}
			body[0]++
			if err := s.put(key, body); err != nil {
				t.Fatal(err)
			}
		}
	}
	snapshot := func(n int, change func(b []byte)) func(*testing.T, vfs.FS, *LogStorage) {
		return func(t *testing.T, fsys vfs.FS, _ *LogStorage) {
			path := snapshotFile(t, fsys, n)
			b := []byte(readFile(t, fsys, path))
			change(b)
			if err := overwriteFile(fsys, path, string(b)); err != nil {
				t.Fatal(err)
			}
		}
	}
	metaAt := func(b []byte) int { return len(b) - footerLen - int(binary.BigEndian.Uint32(b[len(b)-footerLen+8:])) }
	reseal := func(b []byte) {
		binary.BigEndian.PutUint32(b[len(b)-12:], crc32.Checksum(b[metaAt(b):len(b)-12], castagnoli))
	}
	for name, x := range map[string]struct {
		change func(*testing.T, vfs.FS, *LogStorage)
		newer  bool
	}{
		"log entry":                     {record(logKey(1, 15)), true},
		"last log entry":                {record(logKey(1, 25)), true},
		"vote":                          {record(groupPrefix(1, kindVote)), true},
		"meta of the newest snapshot":   {snapshot(1, func(b []byte) { b[metaAt(b)]++; reseal(b) }), true},
		"meta of an older snapshot":     {snapshot(0, func(b []byte) { b[metaAt(b)]++; reseal(b) }), true},
		"raft's version of a snapshot":  {snapshot(1, func(b []byte) { b[metaAt(b)+1]++; reseal(b) }), true},
		"footer of a snapshot":          {snapshot(1, func(b []byte) { b[len(b)-1]++; b[len(b)-12]++ }), true},
		"footer of another length":      {snapshot(1, func(b []byte) { b[len(b)-1]++; b[len(b)-footerLen] = 0xff }), true},
		"meta of a snapshot, by damage": {snapshot(1, func(b []byte) { b[metaAt(b)]++ }), false},
		"footer, by damage":             {snapshot(1, func(b []byte) { b[len(b)-1]++ }), false},
	} {
		t.Run(name, func(t *testing.T) {
			fsys, s := checked(t)
			g := openTestGroup(t, s, 1)
			if err := errors.Join(s.SetMeta("who", nil), g.SetUint64([]byte(voteTermName), 1), g.Set([]byte(voteCandidateName), []byte("m1"))); err != nil {
				t.Fatal(err)
			}
			x.change(t, fsys, s)
			mustClose(t, s)
			root := checkedSnapshots(fsys)
			before := folderContent(t, fsys, root.of(1).Dir)
			cfg := LogStorageConfig{Dir: "/member/log", FS: fsys, OnFatal: func(err error) { t.Errorf("the owner is told %v", err) }}
			s, err := OpenCheckedLogStorage(cfg, root, "who")
			if !x.newer {
				if err != nil {
					t.Fatal(err) // the older snapshot and the log make up for it
				}
				mustClose(t, s)
				return
			}
			if !errors.Is(err, ErrNewerFormat) || IsDamage(err) || !strings.Contains(err.Error(), "start that version again") {
				t.Errorf("open: %v", err)
			}
			if _, marked := folderContent(t, fsys, cfg.Dir)["DAMAGED"]; marked {
				t.Error("marked as damaged")
			}
			if !maps.Equal(before, folderContent(t, fsys, root.of(1).Dir)) {
				t.Error("the snapshots have changed")
			}
		})
	}
}

// snapshotFile is the path of the n-th snapshot of group 1, from the oldest.
func snapshotFile(t *testing.T, fsys vfs.FS, n int) string {
	t.Helper()
	dir := checkedSnapshots(fsys).of(1).Dir
	names, err := fsys.List(dir)
	if err != nil || n >= len(names) {
		t.Fatal(names, err)
	}
	slices.Sort(names)
	return fsys.PathJoin(dir, names[n])
}

func readFile(t *testing.T, fsys vfs.FS, path string) string {
	t.Helper()
	f, err := fsys.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	b, err := io.ReadAll(f)
	if err = errors.Join(err, f.Close()); err != nil {
		t.Fatal(err)
	}
	return string(b)
}
