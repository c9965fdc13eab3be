package collector

import (
	"io/fs"
	"log/slog"
	"math"
	"runtime/debug"
	"testing"

	"github.com/KimMachineGun/automemlimit/memlimit"
)

// A process may take what its container allows, or else what the machine has.
func TestAvailable(t *testing.T) {
	for name, c := range map[string]struct {
		container uint64
		err       error
		want      int64
	}{
		"limited":                 {1e9, nil, 1e9},
		"more than the machine's": {8e9, nil, 4e9},
		"unlimited":               {0, memlimit.ErrNoLimit, 4e9},
		"unreadable":              {0, fs.ErrPermission, 4e9},
	} {
		if got := available(func() (uint64, error) { return c.container, c.err }, 4e9, slog.New(slog.DiscardHandler)); got != c.want {
			t.Errorf("%s: %d bytes, want %d", name, got, c.want)
		}
	}
}

// The collector gets nine tenths of the memory, less what is not Go's, unless a limit is already set.
func TestLimitOfTheCollector(t *testing.T) {
	const none = math.MaxInt64
	was := debug.SetMemoryLimit(-1)
	defer debug.SetMemoryLimit(was)
	for name, c := range map[string]struct {
		env                 string
		bytes, before, want int64
	}{
		"limited":            {"", 1e9, none, 8e8},
		"unknown":            {"", 0, none, none},
		"turned off":         {"off", 1e9, none, none},
		"set by the program": {"", 1e9, 2e9, 2e9},
	} {
		t.Setenv("GOMEMLIMIT", c.env)
		debug.SetMemoryLimit(c.before)
		limit(c.bytes, 1e8)
		if got := debug.SetMemoryLimit(-1); got != c.want {
			t.Errorf("%s: the limit is %d, want %d", name, got, c.want)
		}
	}
}
