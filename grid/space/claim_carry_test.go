package space_test

import (
	"bytes"
	"testing"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/entry/private"
)

// loadWithClaims loads the entries a, b and c, whose orders are 1 to 3 and whose versions are 10, 20 and 30, at the seq 40.
func loadWithClaims(t *testing.T, claims []byte) (*space.Partition, error) {
	l := space.NewLoader(space.Loaded{History: space.History{2}, Origin: space.Position{History: space.History{1}, Seq: 40}, Epoch: 9})
	if err := l.Resume(private.Space.CarriedClaims(claims)); err != nil {
		t.Fatal(err)
	}
	if err := l.Define(space.Definition{ID: 1, Name: "jobs"}); err != nil {
		t.Fatal(err)
	}
	for i := range byte(3) {
		if err := l.Add(1, space.Entry{Key: []byte{'a' + i}, Order: uint64(i + 1), Version: space.Seq(10 * (i + 1))}); err != nil {
			t.Fatal(err)
		}
	}
	return l.Partition()
}

// encodedClaim returns a claim of the epoch 1 that ends at 100.
func encodedClaim(number, id, order byte) []byte { return []byte{number, 1, id, order, 100, 0} }

// A loader hides only the entries that have not changed since their claims, and refuses claims that are damaged.
func TestCarriedClaimsThatHaveEnded(t *testing.T) {
	held := encodedClaim(11, 1, 1)
	changed, removed, dropped, notStored := encodedClaim(12, 1, 2), encodedClaim(13, 1, 4), encodedClaim(14, 2, 1), encodedClaim(41, 1, 3)
	p, err := loadWithClaims(t, bytes.Join([][]byte{held, changed, removed, dropped, notStored}, nil))
	if err != nil {
		t.Fatal(err)
	}
	if claims, next := private.Space.EncodeClaims(p, 0, 1); !bytes.Equal(claims, held) || next != 0 || p.Count(1) != 2 {
		t.Errorf("the claims %v, more after %d, and %d visible entries", claims, next, p.Count(1))
	}
	for _, damaged := range [][]byte{held[:4], append(changed, held...)} {
		if _, err := loadWithClaims(t, damaged); err == nil {
			t.Errorf("%v was loaded", damaged)
		}
	}
}

// Whatever is carried, a loader refuses it, or makes a partition whose claims load again.
func FuzzCarriedClaims(f *testing.F) {
	f.Add(append(encodedClaim(11, 1, 1), encodedClaim(12, 1, 1)...))
	f.Fuzz(func(t *testing.T, claims []byte) {
		p, err := loadWithClaims(t, claims)
		if err != nil {
			return
		}
		kept, _ := private.Space.EncodeClaims(p, 0, len(claims))
		if again, err := loadWithClaims(t, kept); err != nil || again.CountHidden(1) != p.CountHidden(1) {
			t.Errorf("%v does not load again: %v", kept, err)
		}
	})
}
