// Package postgrestest starts PostgreSQL for this repository's tests. It differs from the released package
// pgtest only if PostgreSQL is not installed: pgtest then fails, and here package programtest decides.
package postgrestest

import (
	"errors"
	"sync"
	"testing"

	"github.com/spacegrid/spacegrid/internal/proof/programtest"
	"github.com/spacegrid/spacegrid/writer/postgres/pgtest"
)

// Start runs a server with some lines of postgresql.conf, or ends the test. The caller closes it.
func Start(tb testing.TB, settings ...string) *pgtest.Server {
	tb.Helper()
	server, err := pgtest.Start(settings...)
	check(tb, err)
	return server
}

// Need ends the test unless a server starts. It is for tests of code that calls [pgtest.Start] itself.
func Need(tb testing.TB) {
	tb.Helper()
	check(tb, tryServer())
}

// tryServer starts and closes a server, once in a process.
var tryServer = sync.OnceValue(func() error {
	server, err := pgtest.Start("fsync = off")
	if err != nil {
		return err
	}
	return server.Close()
})

// Shared is one server for several tests, which starts when the first asks for it.
type Shared struct {
	Settings []string // as for Start

	once   sync.Once
	server *pgtest.Server
	err    error
}

// Server returns the server, or ends the test.
func (s *Shared) Server(tb testing.TB) *pgtest.Server {
	tb.Helper()
	s.once.Do(func() { s.server, s.err = pgtest.Start(s.Settings...) })
	check(tb, s.err)
	return s.server
}

// Close ends the server if it was started.
func (s *Shared) Close() error {
	if s.server == nil {
		return nil
	}
	return s.server.Close()
}

func check(tb testing.TB, err error) {
	tb.Helper()
	if errors.Is(err, pgtest.ErrMissing) {
		programtest.Missing(tb, "PostgreSQL", "apt-get install postgresql")
	}
	if err != nil {
		tb.Fatal(err)
	}
}
