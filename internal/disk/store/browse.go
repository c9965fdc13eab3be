package store

import (
	"context"
	"errors"

	"github.com/spacegrid/spacegrid/grid/space"
)

// errEnough ends a scan that has what it wants.
var errEnough = errors.New("store: enough")

// Browse calls fn for the rows of a space behind a key, in the order of keys, until it
// returns false. Key and row are valid during the call only.
func (n *Snapshot) Browse(ctx context.Context, p space.PartitionID, generation uint8, id space.ID, behind []byte, fn func(key []byte, r *Row) bool) error {
	all := appendSpaceKey(nil, kindData, p, generation, id)
	begin := append(appendRowKey(nil, p, generation, id, behind), 0) // keys are not empty
	var r Row                                                        // one for all calls
	err := scanRange(ctx, n.at, begin, after(all), func(k, value []byte) error {
		_, _, _, key, ok := splitRowKey(k)
		var good bool
		if r, good = decodeRow(value); !ok || !good {
			return unreadRow(value, p)
		}
		if !fn(key, &r) {
			return errEnough
		}
		return nil
	})
	if errors.Is(err, errEnough) {
		return nil
	}
	return err
}
