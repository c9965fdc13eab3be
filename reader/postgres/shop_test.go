package postgres_test

import (
	"context"
	"errors"
	"net"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/redis/go-redis/v9"

	"github.com/spacegrid/spacegrid/gateway/resp"
	"github.com/spacegrid/spacegrid/gateway/web"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/server/sinkkinds"
	"github.com/spacegrid/spacegrid/reader/postgres"
	"github.com/spacegrid/spacegrid/writer/postgres/pgtest"
)

const patience = time.Minute

// shop is a member with its ports, and a database whose tables it can own.
type shop struct {
	*testing.T
	g       *grid.Grid
	dsn     string
	dsnFile string // from which the grid reads its connection string
	web     *web.Server
	redis   *redis.Client
}

func newShop(t *testing.T, schema string) *shop {
	t.Helper()
	return openShop(t, postgres.Shared.Server(t), schema, grid.Config{})
}

func openShop(t *testing.T, server *pgtest.Server, schema string, config grid.Config) *shop {
	t.Helper()
	s := shopOn(t, server.NewDatabase(t))
	s.sql(schema)
	config.Partitions, config.Sinks, config.Readers = 4, sinkkinds.All(""), sinkkinds.Readers()
	var err error
	s.g, err = grid.Open(t.Context(), config)
	s.must(err)
	s.web, err = web.New(web.Config{Grid: s.g})
	s.must(err)
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	s.must(err)
	port, served := resp.New(resp.Config{Handler: resp.NewCommands(resp.CommandsConfig{Grid: s.g})}), make(chan error)
	go func() { served <- port.Serve(listener) }()
	s.redis = redis.NewClient(&redis.Options{Addr: listener.Addr().String(), MaxRetries: -1})
	t.Cleanup(func() {
		err := errors.Join(s.redis.Close(), port.Close(), s.web.Close(), s.g.Close())
		<-served
		s.must(err)
	})
	return s
}

// shopOn returns a shop that has a database, and no member yet.
func shopOn(t *testing.T, dsn string) *shop {
	t.Helper()
	s := &shop{T: t, dsn: dsn, dsnFile: filepath.Join(t.TempDir(), "dsn")}
	s.connectTo(dsn)
	return s
}

// connectTo sets the connection string of the grid's readers and sinks. It is in a file, because parallel tests
// share the environment.
func (s *shop) connectTo(dsn string) {
	s.Helper()
	s.must(os.WriteFile(s.dsnFile, []byte(dsn), 0o600))
}

// from returns where readers and sinks find their connection string.
func (s *shop) from() string { return "file:" + s.dsnFile }

func (s *shop) must(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

func (s *shop) bounded() context.Context {
	ctx, cancel := context.WithTimeout(s.Context(), patience)
	s.Cleanup(cancel)
	return ctx
}

// read adds the reader shop with the given tables, and waits for their rows.
func (s *shop) read(tables string) {
	s.Helper()
	s.add("dsn: " + s.from() + "\ntables: [" + tables + "]")
}

func (s *shop) add(settings string) {
	s.Helper()
	s.must(s.g.AddReader(s.bounded(), "shop", sinkkinds.Postgres, settings))
	s.must(s.g.WaitReader(s.bounded(), "shop"))
}

// sql runs statements, and returns the first column of the last row as text.
func (s *shop) sql(statements string) (text string) {
	s.Helper()
	conn, err := pgx.Connect(s.Context(), s.dsn)
	s.must(err)
	defer conn.Close(s.Context())
	results, err := conn.PgConn().Exec(s.Context(), statements).ReadAll()
	s.must(err)
	for _, r := range results {
		for _, row := range r.Rows {
			text = string(row[0])
		}
	}
	return text
}

// wantInTable flushes the reader's sink, and compares the result of a query.
func (s *shop) wantInTable(query, want string) {
	s.Helper()
	s.must(s.g.FlushSink(s.bounded(), "shop"))
	if got := s.sql(query); got != want {
		s.Errorf("%s\n got %s\nwant %s", query, got, want)
	}
}

// http sends JSON, with headers as pairs of name and value, and returns the status and the body.
func (s *shop) http(method, path, body string, headers ...string) (int, string) {
	r, w := httptest.NewRequestWithContext(s.bounded(), method, "http://localhost/v1/spaces/"+path, strings.NewReader(body)), httptest.NewRecorder()
	r.Header.Set("Content-Type", "application/json")
	for ; len(headers) > 0; headers = headers[2:] {
		r.Header.Set(headers[0], headers[1])
	}
	s.web.ServeHTTP(w, r)
	return w.Code, w.Body.String()
}

// mentions requires a text to contain each of the parts.
func (s *shop) mentions(text string, parts ...string) {
	s.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			s.Errorf("%q is not in: %s", part, text)
		}
	}
}

func spaceOf[T any](s *shop, name string) *grid.Space[T] {
	s.Helper()
	opened, err := grid.OpenSpace[T](s.bounded(), s.g, name)
	s.must(err)
	return opened
}

func (s *shop) eventually(what string, done func() bool) {
	s.Helper()
	for deadline := time.Now().Add(patience); !done(); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(deadline) {
			s.Fatalf("timed out waiting for %s", what)
		}
	}
}
