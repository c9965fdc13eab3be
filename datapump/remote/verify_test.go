package remote_test

import (
	"sync/atomic"
	"testing"

	"github.com/spacegrid/spacegrid/datapump/remote"
)

// A writer that was restarted never passes VerifyWatermarks unnoticed.
func TestVerifyNoticesRestart(t *testing.T) {
	f := serveStore(t, remote.ServerConfig{})
	var lost atomic.Int64
	s, err := remote.Open(remote.Config{Addr: f.addr, Greeting: remote.Greeting{Member: "m1"}, OnLost: func() { lost.Add(1) }})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	if err := s.VerifyWatermarks(t.Context(), nil); err != nil || lost.Load() != 0 {
		t.Fatalf("a writer that runs: %v, lost %d times", err, lost.Load())
	}
	f.stop()
	if s.VerifyWatermarks(t.Context(), nil) == nil {
		t.Error("a writer that is stopped passes")
	}
	f.start(remote.ServerConfig{})
	if err := s.VerifyWatermarks(t.Context(), nil); err != nil || lost.Load() != 1 {
		t.Errorf("after the restart: %v, lost %d times", err, lost.Load())
	}
}
