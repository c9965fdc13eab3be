package grid

import (
	"errors"
	"testing"
)

// A member without a store has nothing to copy, and the path must be absolute.
func TestCopyStoreRefuses(t *testing.T) {
	for name, c := range map[string]struct{ data, to string }{
		"a member in memory": {"", "/copy"},
		"a relative path":    {t.TempDir(), "copy"},
	} {
		g, err := Open(t.Context(), Config{Name: "m1", Dir: c.data, Partitions: 1, OnFatal: func(err error) { t.Error(err) }})
		if err != nil {
			t.Fatal(err)
		}
		if err := g.CopyStore(t.Context(), "m1", c.to); !errors.Is(err, ErrInvalid) {
			t.Errorf("%s: %v", name, err)
		}
		if err := g.Close(); err != nil {
			t.Error(err)
		}
	}
}
