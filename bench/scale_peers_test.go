//go:build proof && linux

package bench

import (
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/internal/proof/postgrestest"
	"github.com/spacegrid/spacegrid/internal/proof/programtest"
)

// Each peer sells, passes its audit, and has a processor time for every server and for its caller.
func TestScalePeers(t *testing.T) {
	for _, peer := range []string{peerPostgres, peerTarantool} {
		t.Run(peer, func(t *testing.T) {
			if peer == peerPostgres {
				postgrestest.Need(t)
			} else {
				programtest.Need(t, tarantoolProgram)
			}
			cfg := ScaleConfig{Peers: []string{peer}, Items: 16, Load: Load{Clients: 4, Warmup: -1, Duration: 500 * time.Millisecond}}.withDefaults()
			var report Report
			cells := cfg.peers(t.Context(), &report)
			if err := cfg.measure(t.Context(), [][]*scaleCell{cells}); err != nil || len(cells) != 1 || len(cells[0].runs) != 1 {
				t.Fatalf("no run: %v; notes: %q", err, report.Notes)
			}
			run := cells[0].runs[0]
			if run.result.Ops == 0 || len(run.processes) != peerServers+1 {
				t.Errorf("%+v", run)
			}
			for _, p := range run.processes {
				if p.CPU <= 0 {
					t.Errorf("%s has used no processor time", p.Name)
				}
			}
		})
	}
}
