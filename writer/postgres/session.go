package postgres

import (
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/spacegrid/spacegrid/grid/space"
)

// session is one transaction of one call.
type session struct {
	*catalog
	ctx context.Context
	tx  pgx.Tx
	w   *Writer
	// histories of the partitions that are written, for the journal
	histories map[space.PartitionID]space.History
	// proposing says that the grid has not committed what is written, so a refusal reaches its caller.
	proposing bool
}

func (w *Writer) session(ctx context.Context, c *catalog, tx pgx.Tx) *session {
	return &session{catalog: c, ctx: ctx, tx: tx, w: w, histories: map[space.PartitionID]space.History{}}
}

// transact runs fn in one transaction and returns once it is durable. An error of
// fn rolls it back.
func (w *Writer) transact(ctx context.Context, fn func(*session) error) error {
	c, err := w.catalog(ctx)
	if err != nil {
		return err
	}
	run := func(tx pgx.Tx) error { return fn(w.session(ctx, c, tx)) }
	if err = w.begin(ctx, "", run); errors.Is(err, errNoElementTables) {
		if err = w.begin(ctx, "", func(tx pgx.Tx) error { return w.createElementTables(ctx, c, tx) }); err == nil {
			err = w.begin(ctx, "", run)
		}
	}
	return w.failed(err)
}

// failed explains an error of the database, which may be nil. After one about the tables, they are checked again.
func (w *Writer) failed(err error) error {
	explained := explain(err)
	if _, ok := errors.AsType[*SchemaError](explained); ok {
		w.forget()
	}
	return explained
}

// checkNumber fails if the sink no longer has the number that it had when the tables
// were checked: they were removed, or restored from before it came, and its number may
// be another sink's by now.
func (s *session) checkNumber() error {
	var same bool
	if err := s.tx.QueryRow(s.ctx, s.sql.named, s.letters.spell(s.w.cfg.Name)).Scan(&same); err != nil || same {
		return err
	}
	return &SchemaError{
		Table: s.w.cfg.Schema + ".sink", Problem: fmt.Sprintf("the sink %q is no longer number %d", s.w.cfg.Name, s.catalog.sink),
		Hint: "nothing: the next call looks for its number",
	}
}

// allBinary is the formats of any number of parameters or results in binary form.
var allBinary = []int16{pgx.BinaryFormatCode}

// exec runs a statement whose parameters are arrays in binary form and returns
// how many rows it touched.
func (s *session) exec(sql string, params ...[]byte) (int64, error) {
	if s.w.pooled.Load() {
		tag, err := s.tx.Conn().PgConn().ExecParams(s.ctx, sql, params, nil, allBinary, nil).Close()
		return tag.RowsAffected(), err
	}
	prepared, err := s.tx.Conn().Prepare(s.ctx, sql, sql)
	if err != nil {
		return 0, err
	}
	tag, err := s.tx.Conn().PgConn().ExecPrepared(s.ctx, prepared.Name, params, allBinary, nil).Close()
	return tag.RowsAffected(), err
}

// within runs fn in a savepoint, which an error undoes. It is released either way, because a savepoint that stays makes
// the transaction one level deeper, and each level holds a slot of the server's lock table.
func (s *session) within(fn func() error) error {
	if _, err := s.tx.Exec(s.ctx, "SAVEPOINT grid"); err != nil {
		return err
	}
	if err := fn(); err != nil {
		if _, undone := s.tx.Exec(s.ctx, "ROLLBACK TO SAVEPOINT grid; RELEASE SAVEPOINT grid"); undone != nil && refusal(err) {
			return undone
		}
		return err
	}
	_, err := s.tx.Exec(s.ctx, "RELEASE SAVEPOINT grid")
	return err
}

// spaceRow is a row of the table space.
type spaceRow struct {
	partition  space.PartitionID
	id         space.ID
	name       string
	relation   string
	definition []byte
}

// spaceRows reads the definitions of some partitions, ascending by partition and
// id.
func (s *session) spaceRows(partitions []int16) ([]spaceRow, error) {
	rows, err := s.tx.Query(s.ctx, s.sql.spaces, partitions)
	if err != nil {
		return nil, err
	}
	return pgx.CollectRows(rows, func(row pgx.CollectableRow) (r spaceRow, err error) {
		var p int16
		var id int32
		err = row.Scan(&p, &id, &r.name, &r.relation, &r.definition)
		r.partition, r.id = space.PartitionID(p), space.ID(id)
		return r, err
	})
}
