package main

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/shopspring/decimal"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/admin/unittables"
	"github.com/spacegrid/spacegrid/internal/proof/postgrestest"
	"github.com/spacegrid/spacegrid/internal/server/sinkkinds"
	"github.com/spacegrid/spacegrid/processingunit"
)

const (
	guide    = "../../guide.md"
	patience = time.Minute
	pollTime = 20 * time.Millisecond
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

// With the schema of the guide, the tables end with one order for each charge. A seat that is taken is refused before any charge,
// and one whose card is declined, whose payment dies or whose hold ends is free again.
func TestSaleReachesTheTables(t *testing.T) {
	ctx, server := t.Context(), postgrestest.Start(t, "wal_level = logical", "fsync = off")
	defer server.Close()
	t.Setenv("DATABASE_URL", server.DSN("postgres"))
	conn, err := server.Connect(ctx, "postgres")
	must(t, err)
	defer conn.Close(ctx)
	schema := schemaBlock.FindStringSubmatch(read(t, guide))
	if schema == nil {
		t.Fatal("the guide has no schema")
	}
	_, err = conn.Exec(ctx, schema[1])
	must(t, err)

	charged := recordCharges(t)
	g, err := grid.Open(ctx, grid.Config{Partitions: 4, Sinks: sinkkinds.All(""), Readers: sinkkinds.Readers()})
	must(t, err)
	defer g.Close()
	unittables.NewKeeper(g, unittables.Config{Database: sinkkinds.Database("env:DATABASE_URL"), Kind: sinkkinds.Postgres, From: "env:DATABASE_URL"})
	u := newUnit()
	must(t, u.Deploy(ctx, g))

	holdAs := func(user string, number, want int) string {
		t.Helper()
		body := post(t, u, user, "/holds", fmt.Sprintf(`{"section":"stalls","number":%d}`, number), want)
		if id := orderID.FindStringSubmatch(body); id != nil {
			return id[1]
		}
		return ""
	}
	payAs := func(user, order, token string, want int) {
		t.Helper()
		post(t, u, user, "/payments", fmt.Sprintf(`{"order":%s,"token":%q}`, order, token), want)
	}
	expireNow := func(order string) {
		t.Helper()
		must(t, processingunit.Reschedule(ctx, g, unitName+".expire-timers", order, time.Now()))
	}
	awaitOrders := func(want string) {
		t.Helper()
		poll := time.NewTicker(pollTime)
		defer poll.Stop()
		for deadline := time.Now().Add(patience); ; <-poll.C {
			var got string
			must(t, conn.QueryRow(ctx, `SELECT coalesce(string_agg(concat_ws(' ', number, email, price, status), ', ' ORDER BY number), '')
				FROM orders JOIN customers c ON c.id = customer_id`).Scan(&got))
			if got == want {
				return
			} else if time.Now().After(deadline) {
				t.Fatalf("the orders are %q, want %q", got, want)
			}
		}
	}

	paid, declined, abandoned := holdAs("ann", 1, http.StatusOK), holdAs("bob", 2, http.StatusOK), holdAs("bob", 3, http.StatusOK)
	holdAs("eve", 1, http.StatusConflict)
	holdAs("eve", 0, http.StatusNotFound)
	payAs("bob", paid, "bob's", http.StatusConflict)
	payAs("ann", paid, "ann's", http.StatusOK)
	payAs("ann", paid, "ann's", http.StatusConflict)
	expireNow(paid)
	awaitOrders("1 ann@example.com 49.50 paid, 2 bob@example.com 49.50 held, 3 bob@example.com 49.50 held")

	payAs("bob", declined, "declined", http.StatusOK)
	payAs("bob", holdAs("bob", 4, http.StatusOK), "broken", http.StatusOK)
	expireNow(abandoned)
	awaitOrders("1 ann@example.com 49.50 paid")
	payAs("bob", abandoned, "bob's", http.StatusNotFound)
	payAs("cat", holdAs("cat", 2, http.StatusOK), "cat's", http.StatusOK)
	awaitOrders("1 ann@example.com 49.50 paid, 2 cat@example.com 49.50 paid")

	if got, want := charged(), []string{"ann's 49.50", "cat's 49.50"}; !slices.Equal(got, want) {
		t.Errorf("the charges are %q, want %q", got, want)
	}
	must(t, g.FlushSink(ctx, unitName))
	var customers string
	must(t, conn.QueryRow(ctx, `SELECT string_agg(email, ' ' ORDER BY email) FROM customers`).Scan(&customers))
	if want := "ann@example.com bob@example.com cat@example.com"; customers != want {
		t.Errorf("the customers are %q, want %q", customers, want)
	}
}

// recordCharges returns a function that lists the charges that have succeeded, once for each idempotency key. The provider
// refuses the token "broken", whose job is then dead.
func recordCharges(t *testing.T) func() []string {
	var charges sync.Map
	provider := charge
	t.Cleanup(func() { charge = provider })
	charge = func(ctx context.Context, key, token string, amount decimal.Decimal) (bool, error) {
		if token == "broken" {
			return false, processingunit.Refuse("the provider cannot read the token")
		}
		accepted, err := provider(ctx, key, token, amount)
		if accepted {
			charges.Store(key, token+" "+amount.StringFixed(2))
		}
		return accepted, err
	}
	return func() (all []string) {
		for _, c := range charges.Range {
			all = append(all, c.(string))
		}
		slices.Sort(all)
		return all
	}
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
