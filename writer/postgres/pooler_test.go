package postgres_test

import (
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/proof/programtest"
	"github.com/spacegrid/spacegrid/internal/sys/process"
	"github.com/spacegrid/spacegrid/writer/postgres"
)

// pgBouncer starts a PgBouncer before the shared server and returns dsn as it leads through it.
func pgBouncer(t *testing.T, dsn, mode string) string {
	program := programtest.Find(t, "pgbouncer")
	free, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	port := free.Addr().(*net.TCPAddr).Port
	free.Close()
	_, server, _ := net.SplitHostPort(shared.Server(t).Address())
	settings := fmt.Sprintf("[databases]\n* = host=127.0.0.1 port=%s user=postgres\n[pgbouncer]\nlisten_addr = 127.0.0.1\nlisten_port = %d\n"+
		"unix_socket_dir =\nauth_type = any\npool_mode = %s\n", server, port, mode)
	if os.Getuid() == 0 {
		settings += "user = nobody\n" // it does not run as root
	}
	file := filepath.Join(t.TempDir(), "pgbouncer.ini")
	if err := os.WriteFile(file, []byte(settings), 0o600); err != nil {
		t.Fatal(err)
	}
	pooler, err := process.Start("pgbouncer", file+".log", nil, program, file)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		pooler.Kill()
		t.Log(pooler.Tail())
	})
	dsn = fmt.Sprintf("%s host=127.0.0.1 port=%d", dsn, port)
	eventually(t, "PgBouncer", func() bool {
		conn, err := pgx.Connect(t.Context(), dsn)
		return err == nil && conn.Close(t.Context()) == nil
	})
	return dsn
}

// Writers work through PgBouncer as it comes, and leave no setting to its other clients.
func TestThroughPgBouncer(t *testing.T) {
	for _, mode := range []string{"session", "transaction"} {
		t.Run(mode, func(t *testing.T) {
			dsn := shared.Server(t).NewDatabase(t)
			pooled := pgBouncer(t, dsn, mode)
			for p := range space.PartitionID(2) {
				w := open(t, postgres.Config{DSN: postgres.DSN(pooled), Journal: true})
				if err := w.Check(t.Context()); err != nil {
					t.Fatal(err)
				}
				src := source(p + 1)
				src.Random(rand.New(rand.NewPCG(1, 1)), 50)
				pump := feed(t, w, src)
				flush(t, pump)
				appliedOnce(t, look(t, dsn), src)
				if got, want := stored(t, w, p+1), src.At(src.Last()); got.String() != want.String() || pump.Status().Stats.Failures > 0 {
					t.Errorf("after %d failures it reads back\n%s\nwant\n%s", pump.Status().Stats.Failures, got, want)
				}
			}
			if got := one[string](look(t, pooled), "SHOW statement_timeout"); got != "0" {
				t.Errorf("another client has a statement_timeout of %s", got)
			}
		})
	}
}
