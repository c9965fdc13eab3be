package assembly

import (
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/writer"
)

func TestOnlyABusyStoreLingersLonger(t *testing.T) {
	const room, ms = 32_000, time.Millisecond
	for name, c := range map[string]struct {
		load storeLoad
		want time.Duration
	}{
		"idle":                 {storeLoad{0, 0, time.Second}, writer.Linger},
		"a few changes":        {storeLoad{90, 9000, 100 * ms}, writer.Linger},
		"a burst after a rest": {storeLoad{5000, 500_000, time.Minute}, writer.Linger},
		"busy":                 {storeLoad{2000, 200_000, 100 * ms}, maxStoreLinger},
		"many changes":         {storeLoad{8000, 8000, 100 * ms}, 300 * ms},
		"large changes":        {storeLoad{1000, storeBatchBytes / 4, 100 * ms}, 300 * ms},
		"full batches":         {storeLoad{3 * room, room, 100 * ms}, writer.Linger},
	} {
		if got := c.load.linger(room); got != c.want {
			t.Errorf("%s: lingers %v, want %v", name, got, c.want)
		}
	}
}
