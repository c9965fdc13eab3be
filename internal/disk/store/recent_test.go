package store

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/proof/sweeptest"
)

// Whatever transactions write, remove and give up: the next one reads the marks and
// spaces that the disk has, although it seldom looks there.
func TestRecentIsWhatTheDiskHas(t *testing.T) {
	s := mustOpen(t, testConfig(t, vfs.NewMem()))
	rng := rand.New(rand.NewPCG(1, 2))
	refused := errors.New("refused")
	some := func(tx *Tx) error {
		p, g, id := space.PartitionID(rng.IntN(3)), uint8(rng.IntN(2)), space.ID(1+rng.IntN(3))
		switch rng.IntN(12) {
		case 0:
			return tx.Drop(p)
		case 1:
			return tx.DropGeneration(p, g)
		case 2:
			return tx.DropSpace(p, g, id)
		case 3:
			return refused
		case 4, 5, 6:
			return tx.SetMark(p, &Mark{History: space.History{1}, Seq: space.Seq(rng.IntN(1000))})
		}
		def := space.Definition{ID: id, Name: fmt.Sprint("space-", rng.IntN(9))}
		return tx.SetSpace(p, g, &Space{Definition: def, Entries: rng.Uint64N(1000)})
	}
	for round := range sweeptest.Count(2000) {
		err := s.Update(func(tx *Tx) error { return errors.Join(some(tx), some(tx)) })
		if err != nil && !errors.Is(err, refused) {
			t.Fatal(err)
		}
		err = s.Update(func(tx *Tx) error {
			for p := range space.PartitionID(3) {
				m, err := tx.Mark(p)
				stored, storedErr := readMark(s.db, p)
				if err = errors.Join(err, storedErr); err != nil {
					return err
				}
				if m != stored {
					t.Fatalf("round %d: partition %d: %+v, the disk has %+v", round, p, m, stored)
				}
				for g := range uint8(2) {
					for id := range space.ID(4) {
						sp, ok, err := tx.Space(p, g, id)
						stored, there, storedErr := readSpace(s.db, p, g, id)
						if err = errors.Join(err, storedErr); err != nil {
							return err
						}
						if ok != there || !bytes.Equal(sp.encode(), stored.encode()) {
							t.Fatalf("round %d: space %d of partition %d: %+v, the disk has %+v", round, id, p, sp, stored)
						}
					}
				}
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
}
