package backup

import (
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/disk/store"
	"github.com/spacegrid/spacegrid/internal/entry/private"
)

// ClaimSet is the claims and delays of one partition, rebuilt from a snapshot and the changes after it.
// private.Space.NewClaimSet returns an empty one.
type ClaimSet interface {
	Add(claims []byte) error
	Apply(c *space.Change) error
	Encode() []byte
}

// EncodeClaims returns the claims of each partition, for LeaveClaims.
func EncodeClaims(sets []ClaimSet) [][]byte {
	claims := make([][]byte, len(sets))
	for p := range sets {
		claims[p] = sets[p].Encode()
	}
	return claims
}

// LeaveClaims leaves the claims and delays of each partition with a store that is at the given positions. The cold start puts
// them in force.
func LeaveClaims(s *store.Store, at []space.Position, claims [][]byte) error {
	left := map[space.PartitionID]*store.Unfinished{}
	for p := range claims {
		if len(claims[p]) > 0 {
			// Any index but 0 makes all replicas load the partition from one store.
			left[space.PartitionID(p)] = &store.Unfinished{At: at[p], Index: 1, Transactions: private.Space.CarriedClaims(claims[p])}
		}
	}
	return s.Leave(left)
}
