//go:build proof

package pgreaders

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/proof/binarytest"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab/labtest"
	"github.com/spacegrid/spacegrid/internal/proof/postgrestest"
	"github.com/spacegrid/spacegrid/writer/postgres/pgtest"
)

const (
	patience = 3 * time.Minute
	dsnEnv   = "SHOP_DSN"
	// accountsPerScale is how many rows pgbench_accounts has at scale 1.
	accountsPerScale = 100_000
)

var (
	rounds = flag.Int("readers.rounds", 0, "how often every fault is injected; 0 runs the short form")
	only   = flag.String("readers.fault", "", "inject only the faults whose name contains this")
	scale  = flag.Int("readers.scale", 1, "pgbench's scale factor")

	pgbenchTables = []string{"pgbench_accounts", "pgbench_branches", "pgbench_tellers"}
	postgres      = postgrestest.Shared{Settings: []string{"wal_level = logical", "shared_preload_libraries = pg_stat_statements"}}
	// killable recovers from a kill without syncing every file, which takes long on a busy disk.
	killable = postgrestest.Shared{Settings: []string{"fsync = off"}}
)

// TestMain runs three tests at a time, unless -parallel says otherwise. They mostly wait, and more could use up the
// connections of their server.
func TestMain(m *testing.M) {
	if err := flag.Set("test.parallel", "3"); err != nil {
		panic(err) // there is no such flag
	}
	code := binarytest.Share(m.Run)
	if err := errors.Join(postgres.Close(), killable.Close()); err != nil {
		fmt.Fprintln(os.Stderr, err)
		code = 1
	}
	os.Exit(code)
}

// rig is a database of its own, and member processes that can reach it.
type rig struct {
	testing.TB
	server  *pgtest.Server
	dsn     string
	members *lab.Lab
}

func newRig(tb testing.TB) *rig { return newRigOn(tb, &postgres) }

func newRigOn(tb testing.TB, server *postgrestest.Shared) *rig {
	r := &rig{TB: tb, server: server.Server(tb)}
	r.dsn = r.server.NewDatabase(tb)
	return r
}

// startGrid starts new members, which end with the test.
func (r *rig) startGrid(members int, env ...string) {
	r.Helper()
	r.members = labtest.Open(r.TB, lab.Config{Members: members, Groups: members, Doors: true, DiskBytes: -1, Env: append(env, dsnEnv+"="+r.dsn)})
	r.startMembers()
}

// startMembers starts the members that do not run.
func (r *rig) startMembers() {
	r.Helper()
	labtest.StartReady(r.TB, r.members)
}

func (r *rig) must(err error) {
	r.Helper()
	labtest.Must(r.TB, err)
}

func (r *rig) eventually(what string, try func() error) {
	r.Helper()
	labtest.Await(r.TB, patience, what, func(context.Context) error { return try() })
}

func (r *rig) dial() *grid.Grid {
	r.Helper()
	return labtest.Dial(r.TB, r.members.Connect)
}

// execute runs a program with the addresses of the grid and the database, and returns its output.
func (r *rig) execute(cmd *exec.Cmd) (string, error) {
	cmd.Env = append(os.Environ(), dsnEnv+"="+r.dsn, "SPACEGRID_ADDR="+strings.Join(r.members.Addrs(), ","),
		"PATH="+filepath.Dir(r.members.Binary())+string(os.PathListSeparator)+os.Getenv("PATH"))
	out, err := labtest.Output(cmd)
	return string(out), err
}

func (r *rig) try(args ...string) (string, error) {
	return r.execute(r.command(append(args, "--timeout", patience.String())...))
}

func (r *rig) command(args ...string) *exec.Cmd {
	return exec.CommandContext(r.Context(), r.members.Binary(), args...)
}

// cli runs a command of the program, which must succeed.
func (r *rig) cli(args ...string) string {
	r.Helper()
	out, err := r.try(args...)
	r.must(err)
	return out
}

// addReader plans the reader shop for tables, and adds it. It leaves the constraints to the database, whose refusals the sink must handle.
func (r *rig) addReader(owner string, tables ...string) {
	r.Helper()
	plan := r.cli(append([]string{"reader", "plan", "--from", "env:" + dsnEnv, "--owner", owner}, tables...)...)
	r.cli("reader", "add", "shop", "--config", strings.NewReplacer("    constraints: true\n", "", "    wait: true\n", "").Replace(plan))
}

// host returns the member that runs the reader.
func (r *rig) host() (host *lab.Member) {
	r.Helper()
	r.eventually("find the reader's host", func() error {
		out, err := r.try("reader", "status", "shop", "-o", "json")
		var status []struct {
			Host string `json:"host"`
		}
		err = errors.Join(err, json.Unmarshal([]byte(out), &status))
		for _, host = range r.members.All() {
			if len(status) == 1 && host.Name() == status[0].Host && host.Running() {
				return nil
			}
		}
		return errors.Join(errors.New(out), err)
	})
	return host
}

// session calls fn with a new connection, because a fault may have cut any earlier one.
func (r *rig) session(fn func(*pgx.Conn) error) {
	r.Helper()
	conn, err := pgx.Connect(r.Context(), r.dsn)
	r.must(err)
	defer conn.Close(r.Context())
	r.must(fn(conn))
}

func (r *rig) exec(sql string) {
	r.Helper()
	r.session(func(conn *pgx.Conn) error {
		_, err := conn.Exec(r.Context(), sql)
		return err
	})
}

func (r *rig) number(sql string) (n int64) {
	r.Helper()
	r.session(func(conn *pgx.Conn) error { return conn.QueryRow(r.Context(), sql).Scan(&n) })
	return n
}

// pgbench returns the path of the server's own pgbench.
func (r *rig) pgbench() (path string) {
	r.session(func(conn *pgx.Conn) error {
		return conn.QueryRow(r.Context(), "SELECT setting || '/pgbench' FROM pg_config WHERE name = 'BINDIR'").Scan(&path)
	})
	return path
}

func (r *rig) initPgbench(scale int) {
	r.Helper()
	if out, err := exec.CommandContext(r.Context(), r.pgbench(), "--initialize", "--quiet", "--scale", strconv.Itoa(scale), r.dsn).CombinedOutput(); err != nil {
		r.Fatalf("pgbench: %v: %s", err, out)
	}
}

// requireEqual has PostgreSQL compare each table with an export of the space of the same name.
func (r *rig) requireEqual(tables ...string) {
	r.Helper()
	for _, table := range tables {
		export := r.cli("export", table, "--values")
		var missing, extra int64
		r.session(func(conn *pgx.Conn) error {
			if _, err := conn.Exec(r.Context(), "CREATE TEMPORARY TABLE export (entry jsonb)"); err != nil {
				return err
			}
			if _, err := conn.PgConn().CopyFrom(r.Context(), strings.NewReader(export), `COPY export FROM STDIN (FORMAT csv, QUOTE e'\x01', DELIMITER e'\x02')`); err != nil {
				return err
			}
			return conn.QueryRow(r.Context(), fmt.Sprintf(`WITH space AS (SELECT e.* FROM export, jsonb_populate_record(NULL::%s, entry) e)
				SELECT (SELECT count(*) FROM (TABLE %[1]s EXCEPT ALL TABLE space) d), (SELECT count(*) FROM (TABLE space EXCEPT ALL TABLE %[1]s) d)`, table)).Scan(&missing, &extra)
		})
		if missing+extra > 0 {
			r.Fatalf("%s: %d rows are only in the table, and %d only in the space", table, missing, extra)
		}
	}
}

// whileLocked calls fn while pgbench's transactions wait for a lock, so that its tables stand still.
// The lock takes no transaction ID, for which the creation of a slot would wait.
func (r *rig) whileLocked(fn func()) {
	r.Helper()
	r.session(func(conn *pgx.Conn) error {
		_, err := conn.Exec(r.Context(), "BEGIN; LOCK pgbench_accounts IN SHARE MODE")
		if err == nil {
			fn()
		}
		return err
	})
}
