package verifier

import (
	"context"
	"sync"

	"github.com/spacegrid/spacegrid/grid/internal/constraint"
	"github.com/spacegrid/spacegrid/grid/space"
)

// rivals are the entries of a reader's space whose unique value another entry has reserved, as when the database has refused
// one of the two. Nothing in the grid says which, so each gets the reservation as soon as the other gives up the value.
// There is one at most for each entry and constraint. Nothing is stored, since a new stream begins with all entries.
type rivals struct {
	// watched has the keys of rivals and of their holders, whose changes the stream passes on.
	watched sync.Map

	// These belong to the goroutine that reserves. holders has "" for a rival that has to be looked at.
	holders map[rival]string
	due     []rival
}

type rival struct {
	unique *space.Constraint
	key    string
}

func (r *rivals) watches(key []byte) bool {
	_, ok := r.watched.Load(string(key))
	return ok
}

func (r *rivals) add(x rival) {
	r.watched.Store(x.key, true)
	r.holders[x], r.due = "", append(r.due, x)
}

// noteChanges makes those rivals due whose entry or holder is in a page.
func (r *rivals) noteChanges(page []space.Entry) {
	changed := map[string]bool{}
	for i := range page {
		if r.watches(page[i].Key) {
			changed[string(page[i].Key)] = true
		}
	}
	if len(changed) == 0 {
		return
	}
	for key := range changed {
		r.watched.Delete(key) // add and settleRivals watch it again if it still matters
	}
	for x, holder := range r.holders {
		if changed[x.key] || changed[holder] {
			r.add(x)
		}
	}
}

// settleRivals gives each due rival its reservation if that is free. A holder is watched before the transaction that finds
// it, so no change of it is missed.
func (v *Verifier) settleRivals(ctx context.Context, def *space.Definition, r *rivals) error {
	for len(r.due) > 0 {
		x := r.due[0]
		var holder []byte
		err := v.Transact(ctx, func(tx constraint.Txn) (err error) {
			holder, err = constraint.Inherit(tx, def, x.unique, []byte(x.key))
			return err
		})
		switch {
		case err != nil:
			return err
		case holder == nil:
			delete(r.holders, x)
		case !r.watches(holder):
			r.watched.Store(string(holder), true)
			continue
		default:
			r.holders[x] = string(holder)
		}
		r.due = r.due[1:]
	}
	if len(r.holders) == 0 {
		r.watched.Clear()
	}
	return nil
}
