package backup_test

import (
	"encoding/json"
	"errors"
	"slices"
	"strconv"
	"testing"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/backup"
)

func numberedSpace(id space.ID) []byte {
	return space.AppendDefinition(nil, &space.Definition{ID: id, Name: "s" + strconv.Itoa(int(id)), Shape: space.ShapeAny})
}

// accountUpTo returns an account with the spaces from 1 to last.
func accountUpTo(t *testing.T, last space.ID) []byte {
	t.Helper()
	var spaces [][]byte
	for id := range last {
		spaces = append(spaces, numberedSpace(id+1))
	}
	b, err := json.Marshal(map[string]any{"last_space": last, "spaces": spaces})
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// The control state has a new space before the partitions do. A follower keeps a space whose definition comes a mark after the
// account that counts it, and a switch also one that no partition has defined yet.
func TestAPromotionKeepsNewSpaces(t *testing.T) {
	for planned, want := range map[bool][]space.ID{false: {1, 2}, true: {1, 2, 3}} {
		a, err := backup.ParseAccount(accountUpTo(t, 1))
		if err == nil {
			err = errors.Join(a.Update(accountUpTo(t, 2)), a.Apply(&space.Change{Op: space.Defined, Space: 2, Value: numberedSpace(2)}), a.Update(accountUpTo(t, 3)))
		}
		if err == nil {
			_, err = a.ForPromotion(backup.Promoted{Site: "west", Generation: 2, Planned: planned})
		}
		if err != nil {
			t.Fatal(err)
		}
		if got := a.SpaceIDs(); !slices.Equal(got, want) {
			t.Errorf("planned: %v: the spaces are %v, want %v", planned, got, want)
		}
	}
}
