package resp

import (
	"slices"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
)

// KEYS, SCAN, RANDOMKEY and DBSIZE inside a transaction. They read the grid as they do outside, and add the
// transaction's own changes. The commit does not validate them.

// page returns a page of a database, including the changes of the overlay if there is one. The keys that
// it has created follow the last page.
func (cs *connState) page(id space.ID, from grid.Bookmark, limit int) (entries []grid.Entry, next grid.Bookmark, done bool, err error) {
	entries, next, done, err = cs.commands.grid.Page(cs.ctx, id, from, limit)
	ov := cs.overlay
	if err != nil || ov == nil {
		return entries, next, done, err
	}
	kept := entries[:0]
	for _, e := range entries {
		present := true
		if c := ov.copies[entryKey{id, string(e.Key)}]; c != nil {
			e, present = ov.current(c)
			present = present && (c.exists || !c.wasRead) // or else it follows as a created key
		}
		if present {
			kept = append(kept, e)
		}
	}
	if !done {
		return kept, next, false, nil
	}
	created, _, err := ov.keyChanges(id)
	return slices.Concat(kept, created), next, true, err
}

// countKeys returns the number of keys in a database, including the changes of the overlay if there is one.
func (cs *connState) countKeys(id space.ID) (int64, error) {
	n, err := cs.commands.grid.CountAll(cs.ctx, id)
	if err != nil || cs.overlay == nil {
		return n, err
	}
	created, removed, err := cs.overlay.keyChanges(id)
	return max(n+int64(len(created)-removed), 0), err
}

// current returns an entry as the transaction sees it.
func (ov *txnOverlay) current(c *entryCopy) (e grid.Entry, present bool) {
	found, code := ov.scratch.Get(c.space, c.key)
	return grid.Entry{Key: c.key, Value: found.Value, Kind: found.Kind}, code == space.OK
}

// keyChanges returns the entries that the transaction has created in a space, and how many it has removed.
func (ov *txnOverlay) keyChanges(id space.ID) (created []grid.Entry, removed int, err error) {
	// Whether a key existed before a blind write is not known yet.
	blind := ov.cs.commands.grid.NewBatch()
	for _, c := range ov.order {
		if c.space == id && !c.wasRead {
			blind.Get(id, c.key)
		}
	}
	ov.cs.run(blind)
	at := 0
	for _, c := range ov.order {
		if c.space != id {
			continue
		}
		existed := c.exists
		if !c.wasRead {
			_, err := blind.Entry(at)
			if existed, at = err == nil, at+1; !existed && !isNotFound(err) {
				return nil, 0, err
			}
		}
		switch e, present := ov.current(c); {
		case present && !existed:
			created = append(created, e)
		case existed && !present:
			removed++
		}
	}
	return created, removed, nil
}
