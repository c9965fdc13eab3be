//go:build proof

package pgoracle

import (
	"bytes"
	"context"
	"fmt"
	"os/exec"
	"strings"
	"time"

	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab/labtest"
)

const (
	// otherTransactions is how many another writer draws in a round.
	otherTransactions = 12
	// watermarkTime is how long the grid may take to record what the sink has delivered. Nothing shows when it has.
	watermarkTime = time.Second
)

func (r *run) dropSlots() {
	labtest.Await(r.T, patience, "drop the slots", func(context.Context) error { return r.db.dropSlots() })
}

// writeBySQL is another client of the tables. If the grid's writes are still waiting, the two meet in any order, and only
// entries and rows must end equal. Otherwise the tables must keep what it has written.
func (r *run) writeBySQL(round Round) {
	if round.Paused {
		r.gen.Expected.AnyLetters, r.gen.Expected.Precision = true, Unknown
	} else {
		r.compare(r.settle())
	}
	if round.Event == LostSlot {
		r.dropSlots()
	}
	for range otherTransactions {
		t := r.gen.Next()
		if len(t) == 0 {
			continue
		}
		trial, err := r.db.try(t)
		r.must(err)
		if r.gen.Judge(t, trial, false) != Commit {
			r.must(r.db.exec("ROLLBACK"))
			continue
		}
		r.must(r.db.exec("COMMIT"))
		r.gen.Acknowledged(t, trial, Commit)
		taken, err := r.db.writeTables(t)
		r.must(err)
		if r.notef("%-6s %s (taken: %t)", "SQL", t, taken); !taken {
			r.gen.Expected.Precision = Unknown
		}
	}
}

// client runs a client program of PostgreSQL on the stand's database.
func (r *run) client(ctx context.Context, input []byte, name string, args ...string) ([]byte, error) {
	cmd := exec.CommandContext(ctx, r.server.Program(name), append(args, "--dbname", r.server.DSN(r.conn.Config().Database))...)
	var complaint bytes.Buffer
	cmd.Stdin, cmd.Stderr = bytes.NewReader(input), &complaint
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("%s: %w: %s", name, err, &complaint)
	}
	return out, nil
}

// dumpTables returns the grid's tables and the sink's own as SQL.
func (r *run) dumpTables() []byte {
	dump, err := r.client(r.Context(), nil, "pg_dump", "--schema", r.gen.Name(), "--schema", "spacegrid")
	r.must(err)
	return dump
}

// restore replaces the tables in one transaction, and drops the slot and the sessions, as another server would lack them.
func (r *run) restore(round Round) {
	r.compare(r.settle())
	if round.Event == Restore {
		r.dump = r.dumpTables()
	} else {
		time.Sleep(watermarkTime)
	}
	script := fmt.Appendf(nil, "DROP SCHEMA %s, spacegrid CASCADE;\n%s\n%s", r.gen.Name(), r.dump, r.db.publish())
	labtest.Await(r.T, patience, "restore the dump", func(ctx context.Context) error { // it may meet a deadlock
		_, err := r.client(ctx, script, "psql", "--no-psqlrc", "--single-transaction", "--set", "ON_ERROR_STOP=1", "--file", "-")
		return err
	})
	r.dropSlots()
	r.must(r.db.disconnect())
	r.notef("       the tables are restored")
	r.gen.Expected.AnyLetters, r.gen.Expected.Precision = true, Resynced
	failure := r.command(r.Context(), "pump", "flush", r.gen.Name())
	if r.notef("       pump flush: %q", failure); strings.Contains(failure, "reader resume") {
		r.chooseSide(round)
	}
}
