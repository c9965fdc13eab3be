package grid

import (
	"context"
	"errors"
	"slices"

	"github.com/spacegrid/spacegrid/grid/internal/handle"
	"github.com/spacegrid/spacegrid/grid/internal/typed"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/entry/private"
)

// Insert stores a new entry, or fails with ErrExists. If the key field is zero and has the tag option auto, or a
// sequence in a reader's table, Insert first draws a key and sets the field in v. It fails as [Space.NextID] does.
//
// After ErrIndeterminate, v keeps the key, so a second Insert of v cannot make a second entry.
func (s *Space[T]) Insert(ctx context.Context, v *T, options ...WriteOption) (Version, error) {
	return s.core().insert(ctx, v, options)
}

func (s *spaceCore) insert(ctx context.Context, v any, options []WriteOption) (Version, error) {
	if err := s.checkOpen(); err != nil {
		return 0, err
	}
	return s.writeDrawn(ctx, v, append(slices.Clip(options), IfAbsent()))
}

// writeDrawn writes a value whose key may have to be drawn.
func (s *spaceCore) writeDrawn(ctx context.Context, v any, options []WriteOption) (version Version, err error) {
	from := typed.KeySource{ID: func(wish typed.IDWish) (int64, error) { return s.nextID(ctx, nil, wish) }, UUID: handle.NewUUID}
	err = s.codec.WriteDrawn(s.current(), v, from, func(drawn bool) error {
		e, err := s.entry(v, nil)
		if err != nil {
			return err
		}
		if drawn {
			options = append(slices.Clip(options), IfAbsent())
		}
		if drawn && skipsLookup(s.current(), s.g.router.State().Level) {
			options = append(options, private.Space.MarkDrawn)
		}
		version, err = s.writeEntry(ctx, e, options)
		return err
	})
	return version, err
}

// skipsLookup reports whether a drawn key is taken as new although the space is loaded on a miss. def may be nil.
func skipsLookup(def *space.Definition, level space.Level) bool {
	return def != nil && def.Source.OnMiss && level >= private.Space.LevelNewRows()
}

// Insert is [Space.Insert] in a transaction or a handler. It reads the key, and the transaction may continue after
// ErrExists. Declare the value inside of the transaction's function, so that each attempt draws a key of its own.
func (v TxSpace[T]) Insert(value *T) error {
	return v.s.core().in(v.tx).insert(value)
}

func (v txSpaceCore) insert(value any) error {
	if err := v.s.checkOpen(); err != nil {
		return err
	}
	return v.writeDrawn(value, nil, true)
}

// writeDrawn writes a value whose key may have to be drawn. With insert, even a given key must be absent.
func (v txSpaceCore) writeDrawn(value any, options []WriteOption, insert bool) error {
	return v.s.codec.WriteDrawn(v.s.current(), value, typed.KeySource{ID: v.nextID, UUID: v.tx.NewUUID}, func(drawn bool) error {
		if !drawn && !insert {
			return v.writeKeyed(value, options)
		}
		k, err := v.s.key(value)
		if err != nil {
			return err
		}
		if drawn && skipsLookup(v.s.current(), v.tx.source.level()) {
			if err := v.tx.assumeNew(v.s.def.Name, k); err != nil {
				return err
			}
		}
		switch _, err := v.tx.read(v.s.def.Name, k, false); {
		case err == nil:
			return v.tx.failedAt(v.s.def.Name, k, space.ErrExists)
		case !errors.Is(err, ErrNotFound):
			return err
		}
		return v.writeKeyed(value, options)
	})
}

// assumeNew records that a drawn key has no entry, without reading it. The commit checks that against the entries in memory.
func (tx *Tx) assumeNew(spaceName string, key []byte) error {
	x, err := tx.touch(spaceName, key)
	if err == nil && !x.looked && !x.written {
		x.found(&space.Entry{}, false)
		x.drawn = true
	}
	return err
}

// draws reports whether a write has to draw its key. One of an entry with the key zero that the transaction has read does not.
func (v txSpaceCore) draws(value any) bool {
	if !v.s.codec.Draws(v.s.current(), value, nil) {
		return false
	}
	k, _ := v.s.key(value) // the write reports it
	x := v.tx.lookup(txnKey{v.s.def.ID, string(k)})
	return x == nil || !x.looked || !x.present
}
