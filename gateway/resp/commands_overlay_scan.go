package resp

import (
	"cmp"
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
	return grid.Entry{Key: c.key, Value: found.Value, Kind: cmp.Or(c.structure, found.Kind)}, code == space.OK
}

// keyChanges compares the overlay with a space as it is stored now. It returns the entries that only the
// overlay has, and how many only the space has.
func (ov *txnOverlay) keyChanges(id space.ID) (created []grid.Entry, removed int, err error) {
	copies := slices.DeleteFunc(slices.Clone(ov.order), func(c *entryCopy) bool { return c.space != id })
	b := ov.cs.commands.grid.NewBatch()
	for _, c := range copies {
		b.Get(id, c.key)
	}
	ov.cs.run(b)
	for at, c := range copies {
		_, err := b.Entry(at)
		switch e, present := ov.current(c); {
		case err != nil && !isNotFound(err):
			return nil, 0, err
		case err != nil && present:
			created = append(created, e)
		case err == nil && !present:
			removed++
		}
	}
	return created, removed, nil
}
