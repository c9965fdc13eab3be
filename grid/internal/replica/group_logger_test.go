package replica

import (
	"bytes"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/spacegrid/spacegrid/internal/network/wire"
)

// While a member is down, raft repeats the same message many times a second. It is logged once a
// minute.
func TestRaftsWarningsAreNotRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out bytes.Buffer
		log := newRaftLogger(slog.New(slog.NewTextHandler(&out, &slog.HandlerOptions{Level: slog.LevelWarn})))
		for range 600 {
			log.Error("failed to heartbeat to", "peer", raft.ServerAddress("m1"))
			log.Error("failed to heartbeat to", "peer", raft.ServerAddress("m2"))
			time.Sleep(250 * time.Millisecond)
		}
		for _, m := range []string{"m1", "m2"} {
			if n := strings.Count(out.String(), fmt.Sprint("peer=", m)); n != 3 {
				t.Errorf("%d warnings about %s in two and a half minutes, want 3:\n%s", n, m, &out)
			}
		}
	})
}

// Raft's errors while members start and stop are not logged. A member that stays down is.
func TestRaftIsQuietAtAStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out bytes.Buffer
		log := newRaftLogger(slog.New(slog.NewTextHandler(&out, nil)))
		away := func(seconds int, err error) {
			for range seconds {
				log.Error("failed to heartbeat to", "peer", raft.ServerAddress("m1"), "error", err)
				time.Sleep(time.Second)
			}
			time.Sleep(time.Minute)
		}
		log.Warn("skipping application of old log", "index", 0)
		log.Warn("failed to get previous log", "error", raft.ErrLogNotFound)
		log.Error("failed to get log", "index", 1, "error", raft.ErrLogNotFound)
		away(5, ErrNoGroup)
		away(5, wire.ErrUnreachable)
		if out.Len() > 0 {
			t.Errorf("the log has\n%s", &out)
		}
		away(30, wire.ErrUnreachable)
		log.Error("failed to get log", "index", 1, "error", bytes.ErrTooLarge)
		if n := strings.Count(out.String(), "level=WARN"); n != 2 {
			t.Errorf("%d warnings of a member that is away and a log that cannot be read:\n%s", n, &out)
		}
	})
}
