package main

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/admin/unittables"
	"github.com/spacegrid/spacegrid/internal/proof/postgrestest"
	"github.com/spacegrid/spacegrid/internal/server/sinkkinds"
	"github.com/spacegrid/spacegrid/processingunit"
	"github.com/spacegrid/spacegrid/writer/postgres/pgtest"
)

const (
	guide    = "../../guide.md"
	patience = time.Minute
	pollTime = 20 * time.Millisecond

	brokenToken = "broken"
)

var (
	schemaBlock = regexp.MustCompile(`(?s)<<'END'\n(CREATE TABLE .*?)\nEND\n`)
	savedBlock  = regexp.MustCompile("(?s)Save this as `(\\w+\\.go)`:\n\n```go\n(.*?\n)```")
	orderID     = regexp.MustCompile(`"id":(\d+)`)
)

// The guide prints whole files of this package. The suite outside compares the others with what spacegrid new writes.
func TestGuidePrintsTheFiles(t *testing.T) {
	blocks := savedBlock.FindAllStringSubmatch(read(t, guide), -1)
	if len(blocks) == 0 {
		t.Error("the guide prints no file")
	}
	for _, block := range blocks {
		if name, text := block[1], block[2]; text != read(t, name) {
			t.Errorf("the guide prints another %s:\n%s", name, text)
		}
	}
}

// With the schema of the guide, the tables end with one order for each charge, and a counter that equals the orders. A seat
// whose card is declined, whose payment dies or whose hold ends is free again.
func TestSaleReachesTheTables(t *testing.T) {
	s := startSale(t, 3)
	paid, declined, abandoned := s.hold("ann", http.StatusOK), s.hold("bob", http.StatusOK), s.hold("cat", http.StatusOK)
	s.hold("eve", http.StatusUnprocessableEntity)
	post(t, s.unit, "eve", "/holds", `{"section":"roof"}`, http.StatusNotFound)
	s.pay("bob", paid, "visa", http.StatusConflict)
	s.pay("ann", paid, "visa", http.StatusOK)
	s.pay("ann", paid, "visa", http.StatusConflict)
	s.expireNow(paid)
	s.await("3 sold: ann paid, bob held, cat held; charged [" + paid + "]; told []")

	s.pay("bob", declined, "declined", http.StatusOK)
	s.expireNow(abandoned)
	s.await("1 sold: ann paid; charged [" + paid + "]; told []")
	s.pay("cat", abandoned, "visa", http.StatusNotFound)
	s.pay("dan", s.hold("dan", http.StatusOK), brokenToken, http.StatusOK)
	last := s.hold("eve", http.StatusOK)
	s.pay("eve", last, "visa", http.StatusOK)
	s.await(fmt.Sprintf("2 sold: ann paid, eve paid; charged %v; told []", sorted(paid, last)))
}

// The grid holds seats while PostgreSQL is down, and charges nobody. Afterwards the shop has won the last seats. Their buyers are told
// once and never charged, and the release of such a hold does not lower the counter.
func TestShopWinsTheLastSeatsAfterAnOutage(t *testing.T) {
	s := startSale(t, 4)
	first := s.hold("ann", http.StatusOK)
	s.await("1 sold: ann held; charged []; told []")

	// The pause lets the shop come first when the database is back.
	must(t, s.grid.AlterSink(t.Context(), unitName, grid.SinkAlteration{Paused: new(true)}))
	must(t, s.server.Stop())
	kept, lost, released := s.hold("bob", http.StatusOK), s.hold("cat", http.StatusOK), s.hold("dan", http.StatusOK)
	s.hold("eve", http.StatusUnprocessableEntity)
	s.pay("ann", first, "visa", http.StatusOK)
	s.pay("bob", kept, "visa", http.StatusOK)
	s.pay("cat", lost, "visa", http.StatusOK)
	_, err := expireHold.Call(t.Context(), s.grid, Order{ID: parseID(t, released)})
	must(t, err)

	must(t, s.server.Restart())
	s.sql(`UPDATE stock SET sold = sold + 2 WHERE section = 'stalls';
		INSERT INTO orders (section, email, price, status) SELECT 'stalls', 'shop', 49.50, 'paid' FROM generate_series(1, 2)`)
	s.await("3 sold: ann held, shop paid, shop paid; charged []; told []")
	must(t, s.grid.AlterSink(t.Context(), unitName, grid.SinkAlteration{Paused: new(false)}))
	s.await(fmt.Sprintf("4 sold: ann paid, bob paid, shop paid, shop paid; charged %v; told %v", sorted(first, kept), sorted(lost, released)))
	must(t, s.grid.FlushSink(t.Context(), unitName)) // it fails if there is a dead letter
}

// runningSale is the guide's unit in front of the guide's tables.
type runningSale struct {
	t      *testing.T
	server *pgtest.Server
	grid   *grid.Grid
	unit   *processingunit.Unit
}

// startSale starts a sale of so many seats, in a new working directory. Its provider refuses brokenToken, whose job is then dead.
func startSale(t *testing.T, seats int) *runningSale {
	t.Helper()
	schema := schemaBlock.FindStringSubmatch(read(t, guide))
	if schema == nil {
		t.Fatal("the guide has no schema")
	}
	s := &runningSale{t: t, server: postgrestest.Start(t, "wal_level = logical", "fsync = off")}
	t.Cleanup(func() { must(t, s.server.Close()) })
	t.Setenv("DATABASE_URL", s.server.DSN("postgres"))
	t.Chdir(t.TempDir())
	s.sql(schema[1])
	s.sql(fmt.Sprintf("UPDATE stock SET seats = %d WHERE section = 'stalls'", seats))

	provider := charge
	t.Cleanup(func() { charge = provider })
	charge = func(key, token string, o Order) (bool, error) {
		if token == brokenToken {
			return false, processingunit.Refuse("the provider cannot read the token")
		}
		return provider(key, token, o)
	}

	g, err := grid.Open(t.Context(), grid.Config{Partitions: 4, Sinks: sinkkinds.All(""), Readers: sinkkinds.Readers()})
	must(t, err)
	t.Cleanup(func() { must(t, g.Close()) })
	unittables.NewKeeper(g, unittables.Config{Database: sinkkinds.Database("env:DATABASE_URL"), Kind: sinkkinds.Postgres, From: "env:DATABASE_URL"})
	s.grid, s.unit = g, newUnit()
	must(t, s.unit.Deploy(t.Context(), g))
	return s
}

// hold returns the id of the order, if there is one.
func (s *runningSale) hold(user string, want int) string {
	s.t.Helper()
	if id := orderID.FindStringSubmatch(post(s.t, s.unit, user, "/holds", `{"section":"stalls"}`, want)); id != nil {
		return id[1]
	}
	return ""
}

func (s *runningSale) pay(user, order, token string, want int) {
	s.t.Helper()
	post(s.t, s.unit, user, "/payments", fmt.Sprintf(`{"order":%s,"token":%q}`, order, token), want)
}

func (s *runningSale) expireNow(order string) {
	s.t.Helper()
	must(s.t, processingunit.Reschedule(s.t.Context(), s.grid, unitName+".expire-timers", order, time.Now()))
}

func (s *runningSale) sql(statements string) {
	s.t.Helper()
	conn, err := s.server.Connect(s.t.Context(), "postgres")
	must(s.t, err)
	defer conn.Close(s.t.Context())
	_, err = conn.Exec(s.t.Context(), statements)
	must(s.t, err)
}

// await waits for a state of the tables, the charges and the mails.
func (s *runningSale) await(want string) {
	s.t.Helper()
	ctx := s.t.Context()
	conn, err := s.server.Connect(ctx, "postgres")
	must(s.t, err)
	defer conn.Close(ctx)
	poll := time.NewTicker(pollTime)
	defer poll.Stop()
	for deadline := time.Now().Add(patience); ; <-poll.C {
		var tables string
		must(s.t, conn.QueryRow(ctx, `SELECT format('%s sold: %s', sold, (SELECT string_agg(split_part(email, '@', 1) || ' ' || status, ', ' ORDER BY email)
			FROM orders WHERE section = 'stalls')) FROM stock WHERE section = 'stalls'`).Scan(&tables))
		if got := fmt.Sprintf("%s; charged %v; told %v", tables, recorded(s.t, "charges.txt"), recorded(s.t, "mails.txt")); got == want {
			return
		} else if time.Now().After(deadline) {
			s.t.Fatalf("got %q, want %q", got, want)
		}
	}
}

// recorded returns the orders in a file of record, once for each idempotency key.
func recorded(t *testing.T, file string) []string {
	t.Helper()
	text, err := os.ReadFile(file)
	if !errors.Is(err, os.ErrNotExist) {
		must(t, err)
	}
	var orders []string
	for _, line := range slices.Compact(slices.Sorted(strings.Lines(string(text)))) {
		order, _, _ := strings.Cut(line, "\t")
		orders = append(orders, order)
	}
	return orders
}

func sorted(orders ...string) []string { return slices.Sorted(slices.Values(orders)) }

func parseID(t *testing.T, order string) int64 {
	t.Helper()
	id, err := strconv.ParseInt(order, 10, 64)
	must(t, err)
	return id
}

// post sends a user's request with a new ticket, waits for its turn, and returns the body of the response.
func post(t *testing.T, routes http.Handler, user, path, body string, want int) string {
	t.Helper()
	poll := time.NewTicker(pollTime)
	defer poll.Stop()
	for ticket, deadline := "new", time.Now().Add(patience); ; <-poll.C {
		w, r := httptest.NewRecorder(), httptest.NewRequestWithContext(t.Context(), http.MethodPost, path, strings.NewReader(body))
		r.Header.Set("From", user+"@example.com")
		r.Header.Set("Spacegrid-Ticket", ticket)
		routes.ServeHTTP(w, r)
		if w.Code == want {
			return w.Body.String()
		} else if w.Code != http.StatusTooManyRequests || time.Now().After(deadline) {
			t.Fatalf("%s posts %s to %s, and gets %d %s, want %d", user, body, path, w.Code, w.Body, want)
		}
		ticket = cmp.Or(w.Header().Get("Spacegrid-Ticket"), ticket)
	}
}

func read(t *testing.T, name string) string {
	t.Helper()
	b, err := os.ReadFile(name)
	must(t, err)
	return string(b)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
