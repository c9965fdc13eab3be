package postgres

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/spacegrid/spacegrid/grid/space"
)

// ErrNotStored is returned for a partition that the sink holds nothing of.
var ErrNotStored = errors.New("postgres: the sink holds nothing of this partition")

// Position is what the sink holds of one partition.
type Position struct {
	Partition space.PartitionID
	space.Position
	Epoch space.Epoch
	Clock space.Time // partition clock at Seq
	// Torn says that the partition is being replaced: a part of its rows is of the state
	// before, and others may be missing.
	Torn bool
}

// Partitions returns how many the grid has that the sink is of, 0 if nobody has said.
func (w *Writer) Partitions(ctx context.Context) (int, error) {
	c, err := w.catalog(ctx)
	if err != nil {
		return 0, err
	}
	return c.grid, nil
}

// checkKept refuses a database without the writer's tables, if they are only to be read.
func (w *Writer) checkKept(ctx context.Context, tx pgx.Tx) error {
	if !w.cfg.ReadOnly {
		return nil
	}
	sink := tableName{w.cfg.Schema, "sink"}
	var there bool
	err := tx.QueryRow(ctx, "SELECT to_regclass($1) IS NOT NULL", sink.quoted()).Scan(&there)
	if err != nil || there {
		return err
	}
	return &SchemaError{
		Table: sink.String(), Problem: "it is not there: no sink has written into this database",
		Hint: "name the database and the schema that the sink had",
	}
}

// noSink says which sinks there are.
func (w *Writer) noSink(ctx context.Context, tx pgx.Tx, schema string) error {
	rows, err := tx.Query(ctx, "SELECT name FROM "+schema+".sink ORDER BY name")
	if err != nil {
		return err
	}
	names, err := pgx.CollectRows(rows, pgx.RowTo[string])
	if err != nil {
		return err
	}
	hint := "there is none: name the database that the sink had"
	if len(names) > 0 {
		hint = "there are: " + strings.Join(names, ", ")
	}
	return &SchemaError{Table: w.cfg.Schema + ".sink", Problem: fmt.Sprintf("it has no sink %q", w.cfg.Name), Hint: hint}
}

// Positions returns what the sink holds, ascending by partition.
func (w *Writer) Positions(ctx context.Context) (all []Position, err error) {
	err = w.view(ctx, func(s *session) error {
		rows, err := s.tx.Query(ctx, s.sql.positions)
		if err != nil {
			return err
		}
		all, err = pgx.CollectRows(rows, scanPosition)
		return err
	})
	return all, err
}

func scanPosition(row pgx.CollectableRow) (Position, error) {
	var p int16
	var epoch, seq, clock int64
	var history []byte
	var torn bool
	err := row.Scan(&p, &history, &epoch, &seq, &clock, &torn)
	at := Position{Partition: space.PartitionID(p), Epoch: space.Epoch(epoch), Clock: space.Time(clock), Torn: torn}
	at.Seq = space.Seq(seq)
	copy(at.History[:], history)
	return at, err
}

// Definitions returns the spaces of a partition, ascending by id.
func (w *Writer) Definitions(ctx context.Context, p space.PartitionID) (defs []space.Definition, err error) {
	err = w.view(ctx, func(s *session) error {
		defs, err = s.definitions(p)
		return err
	})
	return defs, err
}

func (s *session) definitions(p space.PartitionID) ([]space.Definition, error) {
	rows, err := s.spaceRows([]int16{int16(p)})
	if err != nil {
		return nil, err
	}
	defs := make([]space.Definition, len(rows))
	for i := range rows {
		if defs[i], err = space.DecodeDefinition(rows[i].definition); err != nil {
			return nil, fmt.Errorf("postgres: definition of space %q: %w", rows[i].name, err)
		}
	}
	return defs, nil
}

// Entries calls fn for what the sink holds of a space of a partition, the oldest entry
// first, until it fails, and returns that error. An entry's slices are valid during the
// call. Everything is read at one moment, whose partition clock fn is given too. fn may take
// its time: of the writer's timeouts only that for locks holds meanwhile.
//
// A space in a mapped table can be read only if its mapping is Whole. What waits as a
// dead letter is not among the entries.
func (w *Writer) Entries(ctx context.Context, p space.PartitionID, def *space.Definition, fn func(*space.Entry, space.Time) error) error {
	return w.view(ctx, func(s *session) error {
		if err := s.takeTime(); err != nil {
			return err
		}
		rows, err := s.tx.Query(ctx, s.sql.position, int16(p))
		if err != nil {
			return err
		}
		at, err := pgx.CollectExactlyOneRow(rows, scanPosition)
		switch {
		case errors.Is(err, pgx.ErrNoRows):
			return fmt.Errorf("%w: partition %d", ErrNotStored, p)
		case err != nil:
			return err
		}
		if err := s.checkMapped(p); err != nil {
			return err
		}
		return s.entries(p, def, func(e *space.Entry) error { return fn(e, at.Clock) })
	})
}

// takeTime lets a statement last as long as its rows are being used: the server counts
// that too, and the time in which the last of them are.
func (s *session) takeTime() error {
	_, err := s.tx.Exec(s.ctx, fmt.Sprintf("SET LOCAL statement_timeout = 0; SET LOCAL idle_in_transaction_session_timeout = 0; SET LOCAL lock_timeout = %d",
		max(1, s.w.cfg.StatementTimeout.Milliseconds())))
	return err
}

// checkMapped fails if a space of a partition rests in another table than its mapping
// says, as it does until a changed mapping has been carried out.
func (s *session) checkMapped(p space.PartitionID) error {
	rows, err := s.spaceRows([]int16{int16(p)})
	for _, r := range rows {
		if want := s.layout(r.name).table.String(); r.relation != want {
			return &SchemaError{
				Table: r.relation, Problem: fmt.Sprintf("the entries of space %q rest there, and the configuration says %s", r.name, want),
				Hint: "map the space as it was when the sink was last fed",
			}
		}
	}
	return err
}

// CheckWhole fails if the entries of a space do not rest whole in its table.
func (w *Writer) CheckWhole(ctx context.Context, name string) error {
	c, err := w.catalog(ctx)
	if err != nil {
		return err
	}
	return c.layout(name).checkWhole(name)
}

func (l *layout) checkWhole(name string) error {
	if l.whole() {
		return nil
	}
	return &SchemaError{
		Table: l.table.String(), Problem: fmt.Sprintf("it does not keep the entries of space %q whole, so they cannot be read back", name),
		Hint: fmt.Sprintf("load its rows with spacegrid import %s --from env:DSN --table %s, and name the other spaces to load", name, l.table),
	}
}

func (s *session) entries(p space.PartitionID, def *space.Definition, fn func(*space.Entry) error) error {
	l := s.layout(def.Name)
	if err := l.checkWhole(def.Name); err != nil {
		return err
	}
	args := []any{int16(p)}
	if l.shared {
		args = append(args, int32(def.ID))
	}
	rows, err := s.tx.Query(s.ctx, l.load(), args...)
	if err != nil {
		return err
	}
	var (
		e                       space.Entry
		stored                  []byte
		kind                    int16
		version, order, dueTime int64
		attempts                int32
	)
	_, err = pgx.ForEachRow(rows, []any{&stored, &kind, &version, &order, &dueTime, &attempts, &e.Value}, func() error {
		e.Key, e.Kind, e.Version, e.Order = stored, space.Kind(kind), space.Seq(version), uint64(order)
		e.Deadline, e.Attempts = space.Time(dueTime), int(attempts)
		return fn(&e)
	})
	return err
}

// load returns the statement that reads the entries of a space of a partition in their
// order, the key as bytes.
func (l *layout) load() string {
	key := quote(l.keyColumn().name)
	if l.keyColumn().typ.name != "bytea" {
		key = "convert_to(" + key + "::text, 'UTF8')"
	}
	columns := []string{key}
	for _, from := range []source{fromKind, fromVersion, fromOrder, fromDeadline, fromAttempts, fromValue} {
		columns = append(columns, quote(l.columnOf(from).name))
	}
	sql := "SELECT " + strings.Join(columns, ", ") + " FROM " + l.table.quoted() + " WHERE " + quote(l.columnOf(fromPartition).name) + " = $1"
	if l.shared {
		sql += fmt.Sprintf(" AND sink = %d AND space = $2", l.sink)
	}
	return sql + " ORDER BY " + quote(l.columnOf(fromOrder).name)
}

// view runs fn in a transaction that sees one moment and changes nothing.
func (w *Writer) view(ctx context.Context, fn func(*session) error) error {
	c, err := w.catalog(ctx)
	if err != nil {
		return err
	}
	return explain(w.begin(ctx, "READ ONLY, ISOLATION LEVEL REPEATABLE READ", func(tx pgx.Tx) error {
		return fn(w.session(ctx, c, tx))
	}))
}
