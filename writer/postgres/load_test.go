package postgres_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/datapump"
	"github.com/spacegrid/spacegrid/datapump/sinktest"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/proof/postgrestest"
	"github.com/spacegrid/spacegrid/writer/postgres"
	"github.com/spacegrid/spacegrid/writer/postgres/pgtest"
)

// Who only reads can do so from a standby, where nothing can be written.
func TestReadOnly(t *testing.T) {
	server := postgrestest.Start(t, "fsync = off")
	defer server.Close()
	dsn := postgres.DSN(server.DSN("postgres"))
	reader := func(name string) *postgres.Writer {
		return open(t, postgres.Config{DSN: dsn, Name: name, ReadOnly: true, Mappings: towns("towns")})
	}
	refused := func(w *postgres.Writer, says string) {
		t.Helper()
		_, err := w.Positions(t.Context())
		if _, ok := errors.AsType[*postgres.SchemaError](err); !ok || !strings.Contains(err.Error(), says) {
			t.Errorf("answered with %v, want %q", err, says)
		}
	}
	refused(reader("test"), "no sink has written into this database")
	src := sinktest.NewSource(5, space.History{5})
	src.Define(1)
	src.Put(1, "a", "bytes")
	w := open(t, postgres.Config{DSN: dsn, Partitions: 8, Mappings: towns("towns")})
	pump := feed(t, w, src)
	flush(t, pump)
	pump.Close()
	w.Close()
	becomeStandby(t, server)

	refused(reader("tset"), `no sink "tset" (there are: test)`)
	w = reader("test")
	at, err := w.Positions(t.Context())
	if err != nil || len(at) != 1 || at[0].Seq != src.Last() || at[0].Torn {
		t.Errorf("the positions are %+v, %v", at, err)
	}
	if n, err := w.Partitions(t.Context()); err != nil || n != 8 {
		t.Errorf("the grid has %d partitions, %v", n, err)
	}
	if letters, err := w.List(t.Context(), datapump.LetterID{}, 1); err != nil || len(letters) != 0 {
		t.Errorf("the letters are %+v, %v", letters, err)
	}
	def := space.Definition{ID: 2, Name: "not mapped"}
	if err := w.Entries(t.Context(), 5, &def, func(*space.Entry, space.Time) error { return nil }); err != nil {
		t.Error(err)
	}
}

// becomeStandby restarts a server as one that follows another, which is gone.
func becomeStandby(t *testing.T, server *pgtest.Server) {
	t.Helper()
	data := one[string](look(t, server.DSN("postgres")), "SHOW data_directory")
	if err := server.Stop(); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(data, "standby.signal"), nil, 0o644); err != nil {
		t.Fatal(err)
	}
	if err := server.Restart(); err != nil {
		t.Fatal(err)
	}
	if !one[bool](look(t, server.DSN("postgres")), "SELECT pg_is_in_recovery()") {
		t.Fatal("the server is no standby")
	}
}

// Entries may be used for longer than a statement may last: while the server still has
// some to send, and when it has sent the last.
func TestEntriesTakeTheirTime(t *testing.T) {
	t.Parallel()
	const limit = 2 * time.Second // far more than the statements themselves need, also on a busy machine
	dsn := shared.Server(t).NewDatabase(t)
	src := sinktest.NewSource(5, space.History{5})
	src.Define(1)
	const many, large = 64, 256 << 10 // more than the buffers of a connection hold
	for i := range many {
		src.Put(1, fmt.Sprint(i), strings.Repeat("x", large))
	}
	flush(t, feed(t, open(t, postgres.Config{DSN: postgres.DSN(dsn)}), src))
	w := open(t, postgres.Config{DSN: postgres.DSN(dsn), ReadOnly: true, StatementTimeout: limit})
	defs, err := w.Definitions(t.Context(), 5)
	if err != nil || len(defs) != 1 {
		t.Fatalf("the spaces are %+v, %v", defs, err)
	}
	n := 0
	err = w.Entries(t.Context(), 5, &defs[0], func(*space.Entry, space.Time) error {
		if n++; n == 1 || n == many {
			time.Sleep(limit * 5 / 4)
		}
		return nil
	})
	if err != nil || n != many {
		t.Errorf("%d entries, %v", n, err)
	}
}
