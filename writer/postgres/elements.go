package postgres

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"math"
	"slices"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype"

	"github.com/spacegrid/spacegrid/datapump"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/structure"
	"github.com/spacegrid/spacegrid/internal/entry/structchange"
)

// The entry of a structure is a row of the table entry, and its elements are rows of the table element. That table is
// created with the first element, so a sink whose role may not create tables goes on working after an upgrade.

// maxIndexedID is how much of an ID is in the primary key, whose entries PostgreSQL limits to about 2,700 bytes.
const maxIndexedID = 1024

var (
	_ datapump.ElementSink   = (*Writer)(nil)
	_ datapump.ElementResync = (*resync)(nil)

	// errNoElementTables makes transact create the tables, and try again.
	errNoElementTables = errors.New("postgres: the tables for the elements of structures are not there")
)

// TakesElements implements datapump.ElementSink. It returns true.
func (*Writer) TakesElements() bool { return true }

// elementStatements are the texts of the calls to the tables of elements.
type elementStatements struct {
	exist, outdate                        string
	put, remove, removeRange, clear       string
	dropSpace, dropPartition, read        string
	stagePut, stageDrop, stageIntoElement string
}

func newElementStatements(fill func(string) string) elementStatements {
	const (
		columns = "sink, partition, space, key, id_key, id, score, value"
		keys    = "$1::smallint[], $2::integer[], $3::bytea[]"
		rows    = " (" + columns + ") SELECT {sink}, x.* FROM unnest(" + keys + ", $4::bytea[], $5::bytea[], $6::float8[], $7::bytea[]) AS x" +
			" ON CONFLICT (sink, partition, space, key, id_key) DO UPDATE SET score = EXCLUDED.score, value = EXCLUDED.value"
		deletion = "DELETE FROM {schema}.element t USING unnest(" + keys
		sameKey  = " WHERE t.sink = {sink} AND t.partition = x.partition AND t.space = x.space AND t.key = x.key"
		ofPart   = " WHERE sink = {sink} AND partition = $1"
	)
	return elementStatements{
		exist:   "SELECT to_regclass($1 || '.element') IS NOT NULL, to_regclass($1 || '.stage_element') IS NOT NULL",
		outdate: fill(`UPDATE {schema}.content SET digest = '\x00'`),
		put:     fill("INSERT INTO {schema}.element" + rows),
		remove:  fill(deletion + ", $4::bytea[]) AS x(partition, space, key, id_key)" + sameKey + " AND t.id_key = x.id_key"),
		removeRange: fill(deletion + ", $4::bytea[], $5::bytea[], $6::bytea[], $7::bytea[]) AS x(partition, space, key, low, high, first, last)" +
			sameKey + " AND t.id_key BETWEEN x.low AND x.high AND t.id BETWEEN x.first AND x.last"),
		clear:            fill(deletion + ") AS x(partition, space, key)" + sameKey),
		dropSpace:        fill("DELETE FROM {schema}.element" + ofPart + " AND space = $2"),
		dropPartition:    fill("DELETE FROM {schema}.element" + ofPart),
		read:             fill("SELECT id, value FROM {schema}.element" + ofPart + " AND space = $2 AND key = $3 ORDER BY id_key"),
		stagePut:         fill("INSERT INTO {schema}.stage_element" + rows),
		stageDrop:        fill("DELETE FROM {schema}.stage_element" + ofPart),
		stageIntoElement: fill("INSERT INTO {schema}.element (" + columns + ") SELECT " + columns + " FROM {schema}.stage_element" + ofPart),
	}
}

// createElementTables creates the tables, or says how to.
func (w *Writer) createElementTables(ctx context.Context, c *catalog, tx pgx.Tx) error {
	if _, err := tx.Exec(ctx, "SELECT pg_advisory_xact_lock($1)", int64(schemaLock)); err != nil {
		return err
	}
	var elements, stage bool
	if err := tx.QueryRow(ctx, c.sql.elements.exist, c.sql.schema).Scan(&elements, &stage); err != nil {
		return err
	}
	if stage && !elements { // the table was dropped with its rows, so all partitions need a resync
		if _, err := tx.Exec(ctx, c.sql.elements.outdate); err != nil {
			return err
		}
	}
	var wrong error
	for _, table := range []string{"element", "stage_element"} {
		r := relation{name: tableName{w.cfg.Schema, table}, columns: []relationColumn{
			optional("score", "double precision"), required("space", "integer"), required("sink", "smallint"), required("partition", "smallint"),
			required("key", "bytea"), required("id_key", "bytea"), required("id", "bytea"), required("value", "bytea"),
		}, unique: []string{"sink", "partition", "space", "key", "id_key"}}
		r.more = "PRIMARY KEY (" + quoteList(r.unique) + ")"
		err := r.ensure(ctx, tx, !w.cfg.CheckOnly)
		if _, ok := errors.AsType[*SchemaError](err); err != nil && !ok {
			return err
		}
		wrong = errors.Join(wrong, err)
	}
	return wrong
}

func (s *session) hasElementTables() (bool, error) {
	var elements, stage bool
	err := s.tx.QueryRow(s.ctx, s.sql.elements.exist, s.sql.schema).Scan(&elements, &stage)
	return elements && stage, err
}

// onElements runs statements with the same arguments, if there are tables of elements.
func (s *session) onElements(args []any, statements ...string) error {
	there, err := s.hasElementTables()
	for i := 0; there && err == nil && i < len(statements); i++ {
		_, err = s.tx.Exec(s.ctx, statements[i], args...)
	}
	return err
}

// elementRows is what the table element gets of a batch, as the parameters of the statements.
type elementRows struct{ cleared, removed, ranges, put []array }

func newElementRows() *elementRows {
	arrays := func(more ...uint32) []array {
		oids := append([]uint32{pgtype.Int2OID, pgtype.Int4OID, pgtype.ByteaOID}, more...)
		a := make([]array, len(oids))
		for i, oid := range oids {
			a[i].reset(oid)
		}
		return a
	}
	const bytea = pgtype.ByteaOID
	return &elementRows{arrays(), arrays(bytea), arrays(bytea, bytea, bytea, bytea), arrays(bytea, bytea, pgtype.Float8OID, bytea)}
}

// add takes a change of elements or the removal of a structure, and ignores others.
func (r *elementRows) add(p space.PartitionID, c *space.Change) {
	row := func(a []array, more ...[]byte) {
		a[0].addInt16(int16(p))
		a[1].addInt32(int32(c.Space))
		a[2].addBytes(c.Key)
		for i, b := range more {
			a[3+i].addBytes(b)
		}
	}
	switch c.Op {
	case space.Removed:
		row(r.cleared)
	case space.ElementRemoved:
		row(r.removed, idKey(c.Element))
	case space.ElementsRemoved:
		row(r.ranges, indexed(c.Element), slices.Concat(indexed(c.Value), bytes.Repeat([]byte{0xff}, sha256.Size)), c.Element, c.Value)
	case space.ElementPut:
		if row(r.put, idKey(c.Element), c.Element); c.Kind == space.KindSortedSet {
			r.put[5].addInt64(int64(math.Float64bits(structure.ScoreOf(c.Value))))
		} else {
			r.put[5].addNull()
		}
		r.put[6].addBytes(c.Value)
	default:
	}
}

func indexed(id []byte) []byte { return id[:min(len(id), maxIndexedID)] }

// idKey returns an ID as the primary key has it: itself, or its beginning and its SHA-256.
func idKey(id []byte) []byte {
	if len(id) <= maxIndexedID {
		return id
	}
	sum := sha256.Sum256(id)
	return slices.Concat(indexed(id), sum[:])
}

// writeElements writes what items do to elements. In a mapped space it leaves them to the refusal of their entry.
func (s *session) writeElements(items []item, known places) error {
	byPartition := map[space.PartitionID][]space.Change{}
	for _, x := range items {
		if c := x.change; c.Kind.IsStructure() {
			if l := known[place{x.partition, c.Space}]; l != nil && l.shared {
				byPartition[x.partition] = append(byPartition[x.partition], *c)
			}
		}
	}
	if len(byPartition) == 0 {
		return nil
	}
	rows := newElementRows()
	for p, changes := range byPartition {
		for i, superseded := range structchange.Superseded(changes) {
			if !superseded {
				rows.add(p, &changes[i])
			}
		}
	}
	return s.runElements(rows, s.sql.elements.put)
}

// runElements runs all removals, and then put.
func (s *session) runElements(rows *elementRows, put string) error {
	switch there, err := s.hasElementTables(); {
	case err == nil && !there && rows.put[0].n > 0:
		return errNoElementTables
	case !there:
		return err
	}
	sql := &s.sql.elements
	for _, step := range []struct {
		sql    string
		arrays []array
	}{{sql.clear, rows.cleared}, {sql.removeRange, rows.ranges}, {sql.remove, rows.removed}, {put, rows.put}} {
		if err := runArrays(s, step.sql, step.arrays); err != nil {
			return err
		}
	}
	return nil
}

// WriteElements puts elements aside in the table stage_element.
func (r *resync) WriteElements(ctx context.Context, def *space.Definition, changes []space.Change) error {
	rows := newElementRows()
	for i := range changes {
		rows.add(r.to.Partition, &changes[i])
	}
	return r.w.transact(ctx, func(s *session) error {
		if _, err := r.current(s); err != nil || !s.layout(def.Name).shared {
			return err
		}
		r.elements = true
		return s.runElements(rows, s.sql.elements.stagePut)
	})
}

// dropStage removes what a resync of a partition has put aside.
func (s *session) dropStage(p space.PartitionID) error {
	if _, err := s.tx.Exec(s.ctx, s.sql.stageDrop, int16(p)); err != nil {
		return err
	}
	return s.onElements([]any{int16(p)}, s.sql.elements.stageDrop)
}

// replaceElements puts the elements in force that were put aside. Its statements take as long as the partition is
// large, so only the context limits them.
func (r *resync) replaceElements(s *session) error {
	if r.elements {
		if err := s.takeTime(); err != nil {
			return err
		}
	}
	return s.onElements([]any{int16(r.to.Partition)}, s.sql.elements.dropPartition, s.sql.elements.stageIntoElement)
}

// Elements calls fn for the elements of the structure under a key, until it fails, and returns that error. The slices
// are valid during the call. fn may take its time, as in Entries.
func (w *Writer) Elements(ctx context.Context, p space.PartitionID, id space.ID, key []byte, fn func(id, value []byte) error) error {
	return w.view(ctx, func(s *session) error {
		if there, err := s.hasElementTables(); !there {
			return err
		}
		if err := s.takeTime(); err != nil {
			return err
		}
		rows, err := s.tx.Query(ctx, s.sql.elements.read, int16(p), int32(id), key)
		if err != nil {
			return err
		}
		var element, value []byte
		_, err = pgx.ForEachRow(rows, []any{&element, &value}, func() error { return fn(element, value) })
		return err
	})
}
