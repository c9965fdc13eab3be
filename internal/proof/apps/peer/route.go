package peer

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/url"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

// requestMax bounds a request's body, as the grid's typed routes do.
const requestMax = 64 << 10

// RefusalError is an answer of the application that has no effect. A stored function gives one with RAISE EXCEPTION.
type RefusalError string

func (r RefusalError) Error() string { return string(r) }

// Call is a request with its sender.
type Call[Request any] struct {
	// ID is the Idempotency-Key, scoped to the route and the user. It is empty for a read.
	ID      string
	User    string
	Request Request
}

// Route is one route in both styles.
type Route[Request, Response any] struct {
	Pattern string
	// FromQuery makes the request of a GET, which only reads. Without it, the request is the JSON body.
	FromQuery func(url.Values) (Request, error)
	// Function calls the stored function, which returns the response as JSON.
	Function func(ctx context.Context, db *pgx.Conn, c Call[Request]) pgx.Row
	// Statements does the same in a transaction. What it leaves in the queue is sent with the commit.
	Statements func(ctx context.Context, tx *Tx, c Call[Request]) (Response, error)
}

// Add serves the route.
func (route Route[Request, Response]) Add(s *Server) {
	s.routes.HandleFunc(route.Pattern, func(w http.ResponseWriter, r *http.Request) {
		c, err := route.decode(w, r)
		if err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		// A context that can end would cost pgx a watcher for each statement.
		response, err := route.run(context.WithoutCancel(r.Context()), s, c)
		if err != nil {
			http.Error(w, err.Error(), statusOf(err))
			return
		}
		w.Header().Set("Content-Type", "application/json")
		_, _ = w.Write(response) // a client that has gone repeats its request
	})
}

func (route Route[Request, Response]) decode(w http.ResponseWriter, r *http.Request) (c Call[Request], err error) {
	c.User = r.Header.Get("From")
	if route.FromQuery != nil {
		c.Request, err = route.FromQuery(r.URL.Query())
		return c, err
	}
	key := r.Header.Get("Idempotency-Key")
	if key == "" || c.User == "" {
		return c, errors.New("give the headers From and Idempotency-Key")
	}
	c.ID = r.URL.Path + " " + c.User + " " + key
	err = json.NewDecoder(http.MaxBytesReader(w, r.Body, requestMax)).Decode(&c.Request)
	return c, err
}

func (route Route[Request, Response]) run(ctx context.Context, s *Server, c Call[Request]) (response []byte, err error) {
	conn, err := s.pool.Acquire(ctx)
	if err != nil {
		return nil, err
	}
	defer conn.Release()
	if s.functions {
		err = route.Function(ctx, conn.Conn(), c).Scan(&response)
		return response, err
	}
	return transact(ctx, conn.Conn(), c.ID, func(tx *Tx) ([]byte, error) {
		answer, err := route.Statements(ctx, tx, c)
		if err != nil {
			return nil, err
		}
		return json.Marshal(answer)
	})
}

// statusOf gives an error the status that it has at the grid's typed routes.
func statusOf(err error) int {
	if _, refused := errors.AsType[RefusalError](err); refused {
		return http.StatusUnprocessableEntity
	}
	if errors.Is(err, pgx.ErrNoRows) {
		return http.StatusNotFound
	}
	if failure, ok := errors.AsType[*pgconn.PgError](err); ok {
		switch failure.Code {
		case "P0002": // no_data_found
			return http.StatusNotFound
		case "23505", "23503": // unique_violation, foreign_key_violation
			return http.StatusConflict
		case "P0001", "23514": // raise_exception, check_violation
			return http.StatusUnprocessableEntity
		case "40001", "40P01": // serialization_failure, deadlock_detected
			return http.StatusServiceUnavailable
		}
	}
	return http.StatusInternalServerError
}
