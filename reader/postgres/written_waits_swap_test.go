package postgres_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"testing"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/reader/postgres"
)

// No value but a seat's can stand in column seat, so two rows cannot swap it. Column rank has spare values only below its
// greatest, and the constraint on column late is deferrable. No other row can become the parent of a ticket.
const swapSchema = `
CREATE TABLE seats (id int PRIMARY KEY);
INSERT INTO seats SELECT generate_series(1, 4);
CREATE TABLE t (id int PRIMARY KEY, seat int NOT NULL REFERENCES seats CONSTRAINT one_seat UNIQUE,
	rank bigint CONSTRAINT one_rank UNIQUE NULLS NOT DISTINCT, late int NOT NULL REFERENCES seats CONSTRAINT one_late UNIQUE DEFERRABLE,
	code int CONSTRAINT one_code UNIQUE);
INSERT INTO t VALUES (1, 1, 5, 1, NULL), (2, 2, NULL, 2, NULL), (3, 3, 9223372036854775807, 3, 7);
CREATE TABLE tickets (id int PRIMARY KEY, code int REFERENCES t (code) ON DELETE RESTRICT);
INSERT INTO tickets VALUES (1, 7)`

// A transaction whose rows swap unique values is never acknowledged and then rejected: it waits for the database, which may
// have no spare value. One that passes values along a chain, or swaps those of a deferrable constraint, does not wait.
func TestASwapWaitsForTheDatabase(t *testing.T) {
	t.Parallel()
	for layout, options := range layouts {
		t.Run(layout, func(t *testing.T) {
			t.Parallel()
			o := newWritten(t, gridtest.New(t, 3, options...).Dial(), postgres.Shared.Server(t).NewDatabase(t), swapSchema,
				"{table: t, owner: grid, constraints: true, wait: true}, {table: tickets, owner: grid, constraints: true}, {table: seats}")
			set := func(field string, values ...any) error {
				return o.g.Transact(o.bounded(), func(tx *grid.Tx) (err error) {
					for i, v := range values {
						_, changeErr := tx.Change("t", []byte(strconv.Itoa(i+1)), grid.Set(field, v))
						err = errors.Join(err, changeErr)
					}
					return err
				})
			}

			o.must(errors.Join(set("seat", 2, 3, 4), set("late", 2, 1)))
			if waits := o.status().Waits; waits != nil {
				t.Errorf("a chain or a deferrable constraint has waited: %v", waits)
			}
			o.wantViolation(set("seat", 3, 2), grid.ErrDuplicate, "one_seat")
			o.wantError(set("seat", 3, 4, 2), grid.ErrDuplicate, "rows exchange unique values", "DEFERRABLE")
			o.must(set("rank", nil, 5))
			err := o.g.Transact(o.bounded(), func(tx *grid.Tx) error {
				_, deleteErr := tx.Delete("t", []byte("3"))
				_, changeErr := tx.Change("t", []byte("1"), grid.Set("code", 7))
				return errors.Join(deleteErr, changeErr)
			})
			o.wantError(err, grid.ErrForeignKey, "the database refuses", "tickets_code_fkey")
			if w := o.status().Waits; len(w) != 3 || w[2].Constraint != "swaps under one_seat" {
				t.Errorf("the waits are %v", w)
			}

			o.converge()
			o.wantRow("SELECT string_agg(t::text, ' ' ORDER BY id) FROM t", "(1,2,,2,) (2,3,5,1,) (3,4,9223372036854775807,3,7)")
			o.wantRow("SELECT count(*) FROM spacegrid.dead_letter", "0")
			o.remove()
		})
	}
}

// The sink needs few attempts for a long chain of rows, each of which waits for the next: whatever the order of their unique
// values, if new rows take those of deleted ones, and if children precede their parents. A sequence counts across rollbacks.
func TestLongChainsTakeLinearWork(t *testing.T) {
	t.Parallel()
	const rows = 200
	s := newShop(t, fmt.Sprintf(`
		CREATE TABLE t (id int PRIMARY KEY, pos int NOT NULL UNIQUE CHECK (pos BETWEEN 0 AND %[1]d), parent int REFERENCES t);
		INSERT INTO t SELECT i, i FROM generate_series(1, %[1]d) i;
		CREATE SEQUENCE attempts;
		CREATE FUNCTION attempt() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN PERFORM nextval('attempts'); RETURN NEW; END $$;
		CREATE TRIGGER attempt BEFORE INSERT OR UPDATE ON t FOR EACH ROW EXECUTE FUNCTION attempt()`, rows))
	s.read("{table: t, owner: grid}")

	var shifted, added, removed, children, removedAgain []string
	for _, i := range rand.New(rand.NewPCG(1, 2)).Perm(rows) {
		shifted = append(shifted, fmt.Sprintf(`t %d {"pos":%d}`, i+1, i))
	}
	for i := range rows {
		added, removed = append(added, fmt.Sprintf(`t %d {"pos":%d}`, 1000+i, i)), append(removed, fmt.Sprint("t ", i+1))
		children = append(children, fmt.Sprintf(`t %d {"pos":%d,"parent":%d}`, 2000+i, i, 2000+min(i+1, rows-1)))
		removedAgain = append(removedAgain, fmt.Sprint("t ", 1000+i))
	}
	for first, writes := range [][]string{shifted, append(added, removed...), append(removedAgain, children...)} {
		s.sql("SELECT setval('attempts', 1)")
		s.commit(writes...)
		s.wantRows("SELECT min(id) / 1000, count(*), max(pos) FROM t", fmt.Sprintf("(%d,%d,%d)", first, rows, rows-1))
		if attempts, _ := strconv.Atoi(s.sql("SELECT last_value FROM attempts")); attempts > 5*rows {
			t.Errorf("transaction %d: %d attempts for %d rows", first, attempts, rows)
		}
	}
}
