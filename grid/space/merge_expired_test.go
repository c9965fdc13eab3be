package space_test

import (
	"bytes"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
)

// A write that arrives after the expiry of its entry is merged with it if it was made before the deadline, also by a
// replica that was restored in between. Otherwise, and once newer entries have displaced it, the write is journalled.
func TestLateWritesMeetExpiredEntries(t *testing.T) {
	second := func(n int) space.Stamp { return mergeStart + space.Stamp(n)*space.Stamp(time.Second) }
	write := func(key string, size int) space.Op {
		return space.Op{Code: space.OpWrite, Key: []byte(key), Value: make([]byte, size), Lease: 4 * time.Second}
	}
	for name, x := range map[string]struct {
		level         space.Level
		renewed       int // the second; the deadline is the fifth
		others        byte
		deleted, kept bool
	}{
		"in time":          {level: space.LevelStrict, renewed: 4, others: 1, kept: true},
		"too late":         {level: space.LevelStrict, renewed: 6},
		"deleted":          {level: space.LevelStrict, renewed: 4, deleted: true},
		"displaced":        {level: space.LevelStrict, renewed: 4, others: 5},
		"an earlier level": {level: space.LevelOperations, renewed: 4},
	} {
		p := newEventualPartition(t)
		apply(t, p, 1, space.LevelCommand(x.level))
		mergeUpdates(t, p, second(1), encodeUpdate(1, second(1), write("k", 3), nil))
		seen, _ := p.Get(eventualDefinition.ID, []byte("k"))
		for i := range x.others {
			mergeUpdates(t, p, second(2), encodeUpdate(space.OriginID(10+i), second(2), write(string('a'+i), space.MaxEventualBytes), nil))
		}
		mergeUpdates(t, p, second(10), nil)

		var export bytes.Buffer
		if err := p.Image().Export(&export); err != nil {
			t.Fatal(err)
		}
		restored, err := space.Restore(&export)
		if err != nil || restored.Image().Digest() != p.Image().Digest() || p.Count(eventualDefinition.ID) != 0 {
			t.Fatalf("%s: the replicas differ, or show expired entries: %v", name, err)
		}
		if x.deleted {
			mergeUpdates(t, restored, second(11), encodeUpdate(2, second(3), space.Op{Code: space.OpTake, Key: seen.Key}, &seen))
		}
		renew := space.Op{Code: space.OpRenew, Key: seen.Key, Lease: time.Hour}
		r := mergeUpdates(t, restored, second(12), encodeUpdate(1, second(x.renewed), renew, &seen))
		if e, code := restored.Get(eventualDefinition.ID, seen.Key); (len(e.Value) == 3) != x.kept || (r.Collisions == 0) != x.kept {
			t.Errorf("%s: the entry is %v, with %d collisions", name, code, r.Collisions)
		}
	}
}
