package postgres

import (
	"slices"
	"strconv"

	"github.com/jackc/pgx/v5"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
)

// Beside the computed fields, the column computed of a record has two fields whose names no column can have.
const (
	lacksRowField = ""     // sharedRow.lacksRow
	offeredField  = "\x00" // sharedRow.offered, as bytes
)

const (
	// readOffersStatement returns the records of rejected writes that may have offeredField.
	readOffersStatement = `SELECT space, queue, computed FROM {schema}.shared_row WHERE sink = {sink} AND rejected AND computed IS NOT NULL`
	// putCascadedStatement records rows that a cascade has deleted. The seq 1 lets the reader remove the record once the entry
	// is gone, and the sink has passed its writes.
	putCascadedStatement = `INSERT INTO {schema}.shared_row AS r (sink, space, key, seq, rejected, queue, computed)
		SELECT {sink}, x.*, 1, false, '', $3 FROM unnest($1::integer[], $2::bytea[]) AS x
		ON CONFLICT (sink, space, key) DO UPDATE SET computed = EXCLUDED.computed WHERE NOT r.rejected`
)

// recordedFields returns the column computed of a row's record.
func (r *sharedRow) recordedFields() []byte {
	fields := r.computed
	set := func(name string, value []byte) {
		if fields == nil {
			fields = msgp.AppendMapHeader(nil, 0)
		}
		fields, _ = msgp.SetField(nil, fields, name, value) // both are well formed
	}
	if r.lacksRow {
		set(lacksRowField, msgp.AppendBool(nil, true))
	}
	if len(r.offered) > 0 {
		var digests []byte
		for _, digest := range r.offered {
			digests = append(digests, digest[:]...)
		}
		set(offeredField, msgp.AppendBytes(nil, digests))
	}
	return fields
}

// setRecordedFields is the inverse of recordedFields.
func (r *sharedRow) setRecordedFields(fields []byte) {
	r.computed = nil
	for name, value := range msgp.EachField(fields) {
		switch string(name) {
		case lacksRowField:
			r.lacksRow = true
		case offeredField:
			digests, _, _ := msgp.ReadBytes(value)
			for size := len(valueDigest{}); len(digests) >= size; digests = digests[size:] {
				r.offered = append(r.offered, valueDigest(digests))
			}
		default:
			r.computed = fields
		}
	}
	for _, name := range []string{lacksRowField, offeredField} {
		if _, has := msgp.Field(r.computed, name); has {
			r.computed, _ = msgp.UnsetField(nil, r.computed, name)
		}
	}
}

// readOffers adds to rows what the records of all rejected writes offer, if one of steps can refer to that. It leaves out the
// records of a table that has left the reader, since nothing removes those.
func (o *orderedSession) readOffers(rows sharedRows, steps []*step) error {
	if o.w.cfg.Definition == nil || !slices.ContainsFunc(steps, func(s *step) bool { return len(s.layout.traits.outgoing) > 0 }) {
		return nil
	}
	records, err := o.tx.Query(o.ctx, o.sql.shared.readOffers)
	if err != nil {
		return err
	}
	var id int32
	var queue string
	var fields []byte
	_, err = pgx.ForEachRow(records, []any{&id, &queue, &fields}, func() error {
		r := sharedRow{queue: queue}
		r.setRecordedFields(fields)
		if def := o.w.cfg.Definition(space.ID(id)); def != nil && def.Source.Reader == o.w.cfg.Name {
			rows[rowID{key: strconv.Itoa(len(rows))}] = sharedRow{queue: queue, offered: r.offered} // no step has this row
		}
		return nil
	})
	return err
}

// recordCascaded records the rows of shared tables that the sink's own deletes have removed. A client may still delete their
// entries, which is then no conflict.
func (o *orderedSession) recordCascaded(rows []*step) error {
	rows = slices.DeleteFunc(rows, func(s *step) bool { return s.sharedSpace() == "" })
	if len(rows) == 0 {
		return nil
	}
	ids := map[*layout]space.ID{}
	for at, l := range o.known {
		ids[l] = max(ids[l], at.space)
	}
	spaces, keys := make([]int32, len(rows)), make([][]byte, len(rows))
	for i, s := range rows {
		spaces[i], keys[i] = int32(ids[s.layout]), s.change.Key
	}
	_, err := o.tx.Exec(o.ctx, o.sql.shared.putCascaded, spaces, keys, (&sharedRow{lacksRow: true}).recordedFields())
	return err
}
