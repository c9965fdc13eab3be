package replica

import (
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spacegrid/spacegrid/internal/sys/pace"
)

// slowly is a reader of which every byte takes a millisecond.
type slowly struct{}

func (slowly) Read([]byte) (int, error) {
	time.Sleep(time.Millisecond)
	return 1, nil
}

// Inspecting the state does not wait for the pauses of a throttled restore.
func TestARestoreThatRestsLetsOthersLook(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newRaftFSM(&GroupConfig{SnapshotLogBytes: 1 << 20}, nil, nil)
		m.stateSem <- struct{}{}
		began := time.Now()
		go func() {
			defer func() { <-m.stateSem }()
			_, _ = io.CopyN(io.Discard, &restoreReader{from: slowly{}, machine: m, job: pace.Begin(time.Minute)}, 100)
		}()
		if err := m.inspect(t.Context(), func() {}); err != nil || time.Since(began) > time.Millisecond {
			t.Errorf("after %v: %v", time.Since(began), err)
		}
		time.Sleep(time.Second)
	})
}
