package postgres

import (
	"bytes"
	"context"
	"errors"
	"slices"

	"github.com/spacegrid/spacegrid/internal/connect/pgtable"
	"github.com/spacegrid/spacegrid/internal/connect/source"
	"github.com/spacegrid/spacegrid/internal/encoding/columnrule"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
)

// noteKeyDefaults sets the Key of the key columns that have a default other than zero. The sequence of a key of one column
// needs none, since typed spaces always ask for it.
func (db *database) noteKeyDefaults(ctx context.Context, t *table, owned *source.OwnedTable, found map[string]pgtable.OwnedColumn) error {
	key := t.keyColumns()
	if !slices.ContainsFunc(key, func(name string) bool { return t.codec.Table.Column(name).Default }) {
		return nil
	}
	s, err := db.sequenceOf(ctx, &tableConfig{Table: t.Table, quoted: t.quoted}, key)
	if err != nil && !errors.Is(err, source.ErrNoIDs) {
		return err
	}
	for i := range owned.Columns {
		x, c := &owned.Columns[i], &t.codec.Table.Columns[i]
		switch {
		case !c.Default || !slices.Contains(key, c.Name):
		case s == nil || s.column != c.Name:
			value, err := db.constantDefault(ctx, t, c, found[c.Name].Constant)
			if err != nil {
				return err
			}
			if !isZero(value) {
				x.Key = columnrule.KeyDefault
			}
		case len(key) > 1:
			x.Key = columnrule.KeySequence
		}
	}
	return nil
}

// isZero reports whether an encoded value is the zero of a Go type that can be a key.
func isZero(value []byte) bool {
	zeros := [][]byte{
		msgp.AppendInt(nil, 0), msgp.AppendBool(nil, false), msgp.AppendString(nil, ""), msgp.AppendBytes(nil, []byte{}),
		msgp.AppendString(nil, "00000000-0000-0000-0000-000000000000"),
	}
	return slices.ContainsFunc(zeros, func(zero []byte) bool { return bytes.Equal(zero, value) })
}
