//go:build proof

package bench

import (
	"os"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spacegrid/spacegrid/internal/proof/pacer"
)

// The processor time of a server with processes of its own is part of a run's result, where the
// system tells it, and that of one without is not.
func TestProcessorTimeIsMeasured(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, server := range [][]int{nil, {os.Getpid()}} {
			s := &stalling{begin: time.Now(), service: time.Millisecond}
			r, err := runPaced(t.Context(), Workload{}, Load{Clients: 1}, s.dial, func() (pacer.Pacer, error) { return pacer.Runtime{}, nil }, server)
			if err != nil {
				t.Fatal(err)
			}
			_, told := r.Figures[figureServerCPU]
			if want := server != nil && runtime.GOOS == "linux"; told != want {
				t.Errorf("processes %v: figures %v", server, r.Figures)
			}
		}
	})
}
