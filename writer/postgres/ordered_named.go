package postgres

import (
	"fmt"

	"github.com/spacegrid/spacegrid/grid/space"
	reader "github.com/spacegrid/spacegrid/internal/connect/source"
	"github.com/spacegrid/spacegrid/internal/entry/private"
)

// nameStatement records keys for the reader's host, as rows of the table stage under the partition -1. A key that is there
// already gets a new row version, which keeps the host from removing it.
const nameStatement = `INSERT INTO %s.stage (sink, partition, build, space, key, entry)
	SELECT DISTINCT %s, -1, $1::bigint, x.* FROM unnest($2::integer[], $3::bytea[], $4::bytea[]) x
	ON CONFLICT (sink, partition, build, space, key) DO UPDATE SET entry = EXCLUDED.entry`

// writeNaming calls write, which writes txns, and names the keys whose rows are then unlike their entries.
func (o *orderedSession) writeNaming(txns [][]step, write func() error) (err error) {
	var reachable, unmapped []*step
	deletes := false
	for _, steps := range txns {
		for i := range steps {
			s := &steps[i]
			if deletes = deletes || s.kind == stepDelete && len(s.layout.traits.paths) > 0; s.unmapped && o.readerRuns(s) {
				unmapped = append(unmapped, s)
			}
		}
	}
	if deletes {
		reachable, err = o.reachableRows(txns)
	}
	if err == nil {
		err = o.countCascades(txns, write)
	}
	if err == nil && len(reachable) > 0 {
		err = o.nameReached(reachable)
	}
	if err != nil {
		return err
	}
	return o.nameKeys(reader.NamedField, unmapped)
}

// readerRuns reports whether a step is of a reader whose host looks at named keys.
func (o *orderedSession) readerRuns(s *step) bool {
	if !s.layout.existing.ofReader || o.w.cfg.Definition == nil {
		return false
	}
	def := o.w.cfg.Definition(s.change.Space)
	return def != nil && private.Space.ColumnRules(&def.Source).Version() != 0
}

func (o *orderedSession) nameKeys(why reader.NameReason, steps []*step) error {
	if len(steps) == 0 {
		return nil
	}
	numbers, keys, spaces := make([]int32, len(steps)), make([][]byte, len(steps)), make([][]byte, len(steps))
	for i, s := range steps {
		name := s.layout.existing.mapping.Space
		numbers[i], keys[i], spaces[i] = reader.NamedSpace(name), s.change.Key, []byte(name)
	}
	_, err := o.tx.Exec(o.ctx, fmt.Sprintf(nameStatement, o.sql.schema, o.sql.sink), int64(why), numbers, keys, spaces)
	return err
}

// keyStep returns a step that only names a row.
func keyStep(l *layout, key []byte) *step {
	return &step{item: item{change: &space.Change{Key: key}}, layout: l}
}
