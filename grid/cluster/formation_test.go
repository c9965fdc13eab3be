package cluster

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/membership"
)

// A member that cannot form a cluster logs the reason immediately, and then periodically.
func TestWhyNoClusterFormsIsSaidRarely(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		g := newRig(t, 2, NodeConfig{Logger: slog.New(slog.NewTextHandler(&log, nil))})
		g.start("a")
		const repeats = 10
		time.Sleep(repeats*membership.SayAgain + membership.SayAgain/2)
		synctest.Wait()
		said := strings.Count(log.String(), "not forming a cluster yet")
		if said < repeats || said > repeats+3 { // the reason may change at first
			t.Errorf("the log says it %d times in %d times %v", said, repeats, membership.SayAgain)
		}
	})
}
