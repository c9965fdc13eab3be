package assembly

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/space"
)

// A copy is not made before the store's account names every space that has entries in
// it: a cold start would drop the others.
func TestACopyNamesItsSpaces(t *testing.T) {
	r := newRecord(t)
	p := newLed(space.New(0, space.History{1}))
	def := space.Definition{ID: 1, Name: "s", Shape: space.ShapeBytes}
	define := space.DefineCommand(&def)
	p.p.Apply(0, &define)
	account := cluster.StoredGrid{Cluster: cluster.ClusterID{1}, Owner: "a", Members: []cluster.MemberID{"a"}, Count: 1}
	if err := r.Bind(t.Context(), account); err != nil {
		t.Fatal(err)
	}
	r.follow(t, p)
	p.write(3)
	dir := filepath.Join(t.TempDir(), "copy")
	short, cancel := context.WithTimeout(t.Context(), 4*copyAgain)
	defer cancel()
	if err := r.copyTo(short, dir); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("without a name for the space: %v", err)
	}
	if _, err := os.Stat(dir); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("there is a copy all the same: %v", err)
	}
	bound := make(chan error, 1)
	time.AfterFunc(2*copyAgain, func() {
		account.Spaces = []space.Definition{def}
		bound <- r.Bind(context.Background(), account)
	})
	if err := errors.Join(r.copyTo(t.Context(), dir), <-bound); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(dir); err != nil {
		t.Error(err)
	}
}
