package store

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/spacegrid/spacegrid/grid/space"
)

// A store says whose it is, and only what a grid can start from is restored.
func TestOwner(t *testing.T) {
	filled := func(tx *Tx) error { return tx.SetMark(0, &Mark{History: space.History{1}, Seq: 1, Epoch: 1}) }
	for name, c := range map[string]struct {
		records []string
		fill    func(*Tx) error
		want    Owner
		refused error
	}{
		"new":                {nil, nil, Nobody, nil},
		"a member's":         {[]string{MetaCluster}, filled, Member, nil},
		"a writer's":         {[]string{MetaFeed}, filled, Writer, ErrOfWriter},
		"a new writer's":     {[]string{MetaFeed}, nil, Writer, ErrOfWriter},
		"first a member's":   {[]string{MetaCluster, MetaFeed}, filled, Member, nil},
		"without any record": {nil, filled, Unknown, ErrNoAccount},
	} {
		t.Run(name, func(t *testing.T) {
			cfg := testConfig(t, nil)
			cfg.Dir = filepath.Join(t.TempDir(), "store")
			s := mustOpen(t, cfg)
			for _, r := range c.records {
				if err := s.SetMeta(r, []byte("four")); err != nil {
					t.Fatal(err)
				}
			}
			if c.fill != nil {
				if err := s.Update(c.fill); err != nil {
					t.Fatal(err)
				}
			}
			if got, err := s.Owner(); got != c.want || err != nil {
				t.Errorf("owner %d, %v, want %d", got, err, c.want)
			}
			if err := s.Close(); err != nil {
				t.Fatal(err)
			}
			restored := filepath.Join(t.TempDir(), "restored")
			if _, err := Restore(t.Context(), cfg.Dir, restored, fourPartitions); !errors.Is(err, c.refused) {
				t.Errorf("restored: %v, want %v", err, c.refused)
			}
			if _, err := os.Stat(restored); (err == nil) != (c.refused == nil) {
				t.Errorf("the restored store: %v", err)
			}
		})
	}
}
