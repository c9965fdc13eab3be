package replica

import (
	"bytes"
	"errors"
	"io"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// slowExporter is a state machine and its own Image, which takes a minute to export.
type slowExporter struct {
	mute
	open          atomic.Int64 // images that are not closed
	openAtRestore int64
}

func (s *slowExporter) Image() (Image, error) {
	s.open.Add(1)
	return s, nil
}

func (s *slowExporter) Export(w io.Writer) error {
	for range 60 {
		time.Sleep(time.Second)
		if _, err := w.Write([]byte{0}); err != nil {
			return err
		}
	}
	return nil
}

func (s *slowExporter) Close() { s.open.Add(-1) }

func (s *slowExporter) Restore(io.Reader) (func() error, error) {
	s.openAtRestore = s.open.Load()
	return nil, nil
}

// A restore first ends the snapshot that the replica is taking, whether or not its export has begun. So the old state
// does not stay in memory beside the new one, and the older snapshot is never saved after the newer.
func TestRestoreSupersedesASnapshot(t *testing.T) {
	for name, persistAfter := range map[string]time.Duration{"during the export": 0, "before the export": time.Minute} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				sm := &slowExporter{}
				m := newRaftFSM(&GroupConfig{StateMachine: sm, SnapshotLogBytes: 1 << 20}, nil, nil)
				snapshot, err := m.Snapshot()
				if err != nil {
					t.Fatal(err)
				}
				persisted := make(chan error, 1)
				go func() {
					time.Sleep(persistAfter)
					err := snapshot.Persist(&raft.DiscardSnapshotSink{})
					snapshot.Release()
					persisted <- err
				}()
				time.Sleep(5 * time.Second)
				began, header := time.Now(), [snapshotHeader]byte{snapshotFormat}
				if err := m.Restore(io.NopCloser(bytes.NewReader(header[:]))); err != nil {
					t.Error(err)
				}
				if took := time.Since(began); sm.openAtRestore != 0 || took > time.Second {
					t.Errorf("the restore began after %v, with %d images open", took, sm.openAtRestore)
				}
				if err := <-persisted; !errors.Is(err, errSuperseded) || sm.open.Load() != 0 {
					t.Errorf("the snapshot ended with %v, and %d images open", err, sm.open.Load())
				}
			})
		})
	}
}
