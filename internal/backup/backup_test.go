package backup

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/disk/store"
)

// Whatever a frame with a valid checksum holds, Restore returns, and writes the account only for a whole
// backup. The seeds are a whole backup, with each of its frames in turn left out.
func FuzzRestore(f *testing.F) {
	partition, err := binary.Append(nil, binary.LittleEndian, partitionHeader{History: space.History{1}, Seq: 1})
	if err != nil {
		f.Fatal(err)
	}
	frames := [][]byte{
		frameHeader:    []byte(`{"moment":"m","partitions":1,"account":"eyJtZW1iZXJzIjpbXX0="}`),
		framePartition: partition,
		frameSpace:     space.AppendDefinition(nil, &space.Definition{ID: 1, Name: "s"}),
		frameEntries:   space.AppendEntry(nil, &space.Entry{Key: []byte("k"), Version: 1, Order: 1}),
		frameEnd:       nil,
	}
	for kind := range frames {
		f.Add(byte(kind), []byte{})
	}
	f.Fuzz(func(t *testing.T, replaced byte, content []byte) {
		var b bytes.Buffer
		var chain frameChain
		fmt.Fprintf(&b, "%s%c\n", magic, format)
		for kind := byte(frameHeader); kind <= frameEnd; kind++ {
			if kind != replaced {
				_ = chain.write(&b, kind, frames[kind])
			} else if len(content) > 0 {
				_ = chain.write(&b, kind, content)
			}
		}
		s, err := store.Open(store.Config{Dir: "store", FS: vfs.NewMem(), MemTableBytes: 1 << 20})
		if err != nil {
			t.Fatal(err)
		}
		defer s.Close()
		err = Restore(t.Context(), &b, s, "")
		_, missing := s.Meta(store.MetaCluster)
		if (err == nil) != (missing == nil) || len(content) == 0 && errors.Is(err, ErrDamaged) != (replaced > 0 && replaced <= frameEnd && replaced != frameEntries) {
			t.Errorf("frame %d: %v; the account: %v", replaced, err, missing)
		}
	})
}
