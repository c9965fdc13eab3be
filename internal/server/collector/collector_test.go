package collector

import (
	"io/fs"
	"log/slog"
	"math"
	"runtime/debug"
	"testing"

	"github.com/KimMachineGun/automemlimit/memlimit"
)

// The collector gets nine tenths of the container's memory, unless a limit is already set.
func TestLimitOfTheContainer(t *testing.T) {
	const none = math.MaxInt64
	was := debug.SetMemoryLimit(-1)
	defer debug.SetMemoryLimit(was)
	for name, c := range map[string]struct {
		env          string
		err          error
		before, want int64
	}{
		"limited":            {"", nil, none, 9e8},
		"unlimited":          {"", memlimit.ErrNoLimit, none, none},
		"unreadable":         {"", fs.ErrPermission, none, none},
		"turned off":         {"off", nil, none, none},
		"set by the program": {"", nil, 2e9, 2e9},
	} {
		t.Setenv("GOMEMLIMIT", c.env)
		debug.SetMemoryLimit(c.before)
		limit(func() (uint64, error) { return 1e9, c.err }, slog.New(slog.DiscardHandler))
		if got := debug.SetMemoryLimit(-1); got != c.want {
			t.Errorf("%s: the limit is %d, want %d", name, got, c.want)
		}
	}
}
