// Package peer serves an application from net/http, pgx and PostgreSQL, without a grid.
//
// Each route is written in two styles: as one call of a stored function, and as ordinary statements in a transaction. Both
// use prepared statements at READ COMMITTED, and keep the response of each request id in a table. Unlike the grid, they
// record neither a fingerprint of the request nor a refusal, and never remove a record.
package peer

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
	"golang.org/x/sync/errgroup"

	"github.com/spacegrid/spacegrid/internal/sys/backoff"
)

const (
	// pollPause is how long a background task waits after it has found less than a full batch.
	pollPause     = 50 * time.Millisecond
	headerTimeout = time.Minute
)

// requestsSchema keeps the responses of requests. The advisory lock makes a concurrent repetition wait for the original.
const requestsSchema = `
CREATE TABLE requests (id text PRIMARY KEY, response text NOT NULL, at timestamptz NOT NULL DEFAULT now());
CREATE FUNCTION recorded(request text) RETURNS text LANGUAGE plpgsql AS $$
DECLARE answer text;
BEGIN
	PERFORM pg_advisory_xact_lock(hashtextextended(request, 0));
	SELECT response INTO answer FROM requests WHERE id = request;
	RETURN answer;
END $$;
`

// Application is the peer of one workload.
type Application struct {
	// Schema is the SQL for the stored functions, and for the tables that only the peer has.
	Schema string
	// Declare adds the routes and the background tasks.
	Declare func(*Server)
}

// SQL returns all that must be created before the application is served.
func (a Application) SQL() string { return requestsSchema + a.Schema }

// Config says how an application is served. All fields are required.
type Config struct {
	Addr, DSN string
	// Pool is the number of connections to the database.
	Pool int
	// Functions chooses stored functions instead of ordinary statements.
	Functions bool
}

// Task does one batch of background work, and reports whether more may be waiting.
type Task func(ctx context.Context, db *pgxpool.Pool) (more bool, err error)

// Server collects an application's routes and tasks.
type Server struct {
	pool      *pgxpool.Pool
	functions bool
	routes    *http.ServeMux
	tasks     []Task
}

// Serve runs an application until ctx ends or a task fails. GET /readyz succeeds once the pool is full.
func Serve(ctx context.Context, a Application, c Config) error {
	// A plan that was cached while a table was still small would go on scanning it, so sequential scans are off. No
	// statement gains from being planned for its arguments.
	const planner = "enable_seqscan=off jit=off plan_cache_mode=force_generic_plan"
	pool, err := pgxpool.New(ctx, fmt.Sprintf("%s %s pool_max_conns=%d pool_min_conns=%[3]d", c.DSN, planner, c.Pool))
	if err != nil {
		return fmt.Errorf("peer: %w", err)
	}
	defer pool.Close()
	s := &Server{pool: pool, functions: c.Functions, routes: http.NewServeMux()}
	a.Declare(s)
	s.routes.HandleFunc("GET /readyz", func(w http.ResponseWriter, _ *http.Request) {
		if stat := pool.Stat(); int(stat.TotalConns()-stat.ConstructingConns()) < c.Pool {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	})
	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", c.Addr)
	if err != nil {
		return fmt.Errorf("peer: %w", err)
	}
	server := &http.Server{Handler: s.routes, ReadHeaderTimeout: headerTimeout}
	running, ctx := errgroup.WithContext(ctx)
	for _, task := range s.tasks {
		running.Go(func() error { return s.poll(ctx, task) })
	}
	running.Go(func() error { return server.Serve(listener) })
	<-ctx.Done()
	closed := server.Close()
	if err := running.Wait(); !errors.Is(err, http.ErrServerClosed) {
		return fmt.Errorf("peer: %w", err)
	}
	return closed
}

// Background adds a task, which is run again and again.
func (s *Server) Background(t Task) { s.tasks = append(s.tasks, t) }

func (s *Server) poll(ctx context.Context, task Task) error {
	for {
		more, err := task(ctx, s.pool)
		if err != nil && ctx.Err() == nil && statusOf(err) != http.StatusServiceUnavailable {
			return err
		}
		if !more && !backoff.Pause(ctx, pollPause) {
			return nil
		}
	}
}
