package postgres

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spacegrid/spacegrid/internal/connect/pgtable"
	"github.com/spacegrid/spacegrid/internal/connect/source"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
)

// mismatch is a field whose value is not literally that of its column.
type mismatch struct {
	pair int
	text string // the field's value as the sink sends it
	want []byte // the column's value
}

// Compare implements source.Source. Where values are not literally equal, the server casts the field to
// the column's type, so that 2.5 equals the 2.50 of a numeric(6,2).
func (db *database) Compare(ctx context.Context, index int, pairs []source.Pair) (d source.Differences, err error) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	err = db.withTable(ctx, index, func(t *table) error {
		computed, err := db.computedColumns(ctx, t)
		if err != nil {
			return err
		}
		d = source.Differences{Fields: make([][]string, len(pairs))}
		for name, mismatches := range t.compareLiterally(pairs, computed, &d) {
			different, err := db.compareCast(ctx, t, t.codec.Table.Column(name).Type, mismatches)
			if err != nil {
				return fmt.Errorf("compare column %s of %s: %w", name, t, err)
			}
			for _, pair := range different {
				d.Fields[pair] = append(d.Fields[pair], name)
			}
		}
		return nil
	})
	return d, err
}

// computedColumns returns the generated columns, and those that triggers set.
func (db *database) computedColumns(ctx context.Context, t *table) (names []string, err error) {
	for _, c := range t.codec.Columns {
		if c.Generated {
			names = append(names, c.Name)
		}
	}
	triggers, err := db.triggersOf(ctx, t)
	for _, x := range triggers {
		names = append(names, t.columnsSetBy(&x)...)
	}
	return names, err
}

// compareLiterally adds to d what needs no cast, and returns the rest by column.
func (t *table) compareLiterally(pairs []source.Pair, computed []string, d *source.Differences) map[string][]mismatch {
	undecided := map[string][]mismatch{}
	for i, pair := range pairs {
		if pair.Whole {
			d.Fields[i] = t.lackedBy(&pair)
		}
		for field, value := range msgp.EachField(pair.Entry) {
			name := string(field)
			want, ok := msgp.Field(pair.Row, name)
			if !ok {
				want = msgp.AppendNil(nil)
			}
			switch {
			case msgp.Compare(value, want) == 0:
			case !ok && msgp.IsZero(value): // an optional field that has no column yet
			case !pair.Whole && slices.Contains(computed, name):
				if !slices.Contains(d.Skipped, name) {
					d.Skipped = append(d.Skipped, name)
				}
			default:
				if text, ok := t.textOf(name, value); ok {
					undecided[name] = append(undecided[name], mismatch{i, text, want})
				} else {
					d.Fields[i] = append(d.Fields[i], name)
				}
			}
		}
	}
	return undecided
}

// lackedBy returns the columns outside the key that have a value in the row, and no field in the entry.
func (t *table) lackedBy(pair *source.Pair) (names []string) {
	for field, value := range msgp.EachField(pair.Row) {
		name := string(field)
		if _, has := msgp.Field(pair.Entry, name); !has && msgp.KindOf(value) != msgp.Nil && !slices.Contains(t.keyColumns(), name) {
			names = append(names, name)
		}
	}
	return names
}

// textOf returns the text form of a field, unless it is nil, has no column, or does not fit it.
func (t *table) textOf(name string, value []byte) (string, bool) {
	at := t.codec.Position(name)
	if at < 0 || msgp.KindOf(value) == msgp.Nil {
		return "", false
	}
	text, err := t.codec.Columns[at].Type.AppendText(nil, value)
	return string(text), err == nil
}

// compareCast returns the pairs that still differ after the cast. It bisects to the values that the
// server refuses, which differ too.
func (db *database) compareCast(ctx context.Context, t *table, typ *pgtable.Type, all []mismatch) (different []int, err error) {
	cast := typ.Name
	if strings.HasPrefix(cast, "character") || strings.HasPrefix(cast, "bit") {
		cast = typ.Cast // with a length, the cast would truncate
	}
	texts := make([]string, len(all))
	for i := range all {
		texts[i] = all[i].text
	}
	rest := all
	query := fmt.Sprintf("SELECT v::%s FROM unnest($1::text[]) WITH ORDINALITY AS given(v, at) ORDER BY at", cast)
	err = db.query(ctx, t, query, [][]string{texts}, func(row [][]byte) {
		if value, err := typ.AppendValue(nil, row[0]); err != nil || msgp.Compare(value, rest[0].want) != 0 {
			different = append(different, rest[0].pair)
		}
		rest = rest[1:]
	})
	if state := sqlState(err); !strings.HasPrefix(state, dataException) && !strings.HasPrefix(state, integrityViolation) {
		return different, err
	}
	if len(all) == 1 {
		return []int{all[0].pair}, nil
	}
	left, err := db.compareCast(ctx, t, typ, all[:len(all)/2])
	if err != nil {
		return nil, err
	}
	right, err := db.compareCast(ctx, t, typ, all[len(all)/2:])
	return slices.Concat(left, right), err
}
