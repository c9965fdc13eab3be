package live

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
)

// Writers blocked on clients that do not read never block other jobs, however many there are.
func TestJobsThatBlockHoldUpNoOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var w workerPool
		var done atomic.Int64
		stuck := make(chan struct{})
		for range 100 {
			w.add(func() { <-stuck; done.Add(1) })
			w.add(func() { done.Add(1) })
		}
		if synctest.Wait(); done.Load() != 100 {
			t.Errorf("%d of the 100 jobs that do not block are done", done.Load())
		}
		close(stuck)
		if w.wait(); done.Load() != 200 {
			t.Errorf("%d of 200 jobs are done", done.Load())
		}
	})
}
