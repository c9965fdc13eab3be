//go:build proof

package released

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab"
	"github.com/spacegrid/spacegrid/internal/proof/postgrestest"
	"github.com/spacegrid/spacegrid/internal/sys/process"
)

const (
	// downtime is how long the shop's member has been stopped, by its clock. The timer of one order has fallen due by
	// then. The other timer has not, and the request id and the tickets have not expired.
	downtime = 10 * time.Minute
	// waitLimit bounds each wait for a condition.
	waitLimit = time.Minute
)

// An application that is built with this version goes on where its build with a release has stopped: with the entries
// and constraints of its tables, its request ids, its timers and its waiting room.
func TestReleasedApplicationContinues(t *testing.T) {
	archives, err := filepath.Glob("testdata/applications/*.tar.gz")
	if err != nil || len(archives) == 0 {
		t.Fatal("there is no data", err)
	}
	program := filepath.Join(t.TempDir(), "shop")
	if out, err := exec.CommandContext(t.Context(), "go", "build", "-o", program, "./testdata/shop").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}

	for _, archive := range archives {
		t.Run(strings.TrimSuffix(filepath.Base(archive), ".tar.gz"), func(t *testing.T) {
			s := newShop(t, program, unpack(t, archive))

			// No server has its socket in this directory, so all that these checks find comes from the archive.
			member := s.start(t, "host="+t.TempDir())
			t.Run("tables", s.checkTables)
			t.Run("constraints", s.checkConstraints)
			t.Run("request ids", s.checkRequestIDs)
			t.Run("timers", s.checkTimers)
			t.Run("waiting room", s.checkRoom)
			if err := member.Stop(); err != nil {
				t.Fatal(err)
			}

			t.Run("database", s.checkDatabase)
			wantWhole(t, s.dir)
		})
	}
}

// shop is the program in testdata/shop, on the data that testdata/make-application has left.
type shop struct {
	program   string
	dir       string
	flags     []string
	port, app string // the URLs of the HTTP port and of the unit's routes
}

func newShop(t *testing.T, program, dir string) *shop {
	addrs, err := lab.FreePorts(t.Context(), 4)
	if err != nil {
		t.Fatal(err)
	}
	s := &shop{program: program, dir: dir, port: "http://" + addrs[0], app: "http://" + addrs[1]}
	s.flags = []string{
		"--name", "m1", "--dir", filepath.Join(dir, "data"), "--database", "env:DATABASE_URL", "--clock", filepath.Join(dir, "clock"),
		"--resp", "-", "--http", addrs[0], "--app", addrs[1], "--listen", addrs[2], "--gossip", addrs[3],
	}

	// The member's clock is set back to the day of the archive, so that the test does not depend on today's date.
	stopped, err := time.Parse(time.RFC3339, s.file(t, "stopped.time"))
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, "clock"), []byte(time.Until(stopped.Add(downtime)).String()), 0o644); err != nil {
		t.Fatal(err)
	}
	return s
}

// start returns when the member is ready.
func (s *shop) start(t *testing.T, dsn string) *process.Process {
	p, err := process.Start("shop", filepath.Join(t.TempDir(), "log"), []string{"DATABASE_URL=" + dsn}, append([]string{s.program}, s.flags...)...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		p.Kill()
		if t.Failed() {
			t.Log(p.Tail())
		}
	})
	await(t, "\nready in", func() string { return "\n" + p.Logged() })
	return p
}

func (s *shop) checkTables(t *testing.T) {
	wantText(t, s.entry(t, "shows", "gala"), `"cents":2500`)
	wantText(t, s.entry(t, "customers", "cy"), `"email":"cy@example.com"`)
	wantText(t, s.entry(t, "orders", "1"), `"state":"paid"`)

	// The database still owns the shows.
	wantText(t, send(t, http.MethodDelete, s.port+"/v1/spaces/shows/entries/gala", ""), "READ_ONLY")
}

func (s *shop) checkConstraints(t *testing.T) {
	for _, c := range []struct{ method, request, constraint string }{
		{"sign-up", `{"name":"dee","email":"ann@example.com"}`, "customers_email_key"}, // loaded from the table
		{"sign-up", `{"name":"dee","email":"cy@example.com"}`, "customers_email_key"},  // not yet in the table
		{"hold", `{"customer":"nobody","seats":1,"minutes":600}`, "orders_customer_fkey"},
		{"hold", `{"customer":"ann","seats":0,"minutes":600}`, "orders_seats_check"},
		{"grant", `{"code":"second","holder":"ann"}`, "coupons_holder_key"},
	} {
		wantText(t, s.call(t, c.method, c.request), `"constraint":"`+c.constraint+`"`)
	}
	wantText(t, send(t, http.MethodDelete, s.port+"/v1/spaces/customers/entries/bob", ""), `"constraint":"orders_customer_fkey"`)
	wantText(t, s.call(t, "sign-up", `{"name":"dee","email":"dee@example.com"}`), `"response"`)
}

func (s *shop) checkRequestIDs(t *testing.T) {
	const header, id = "Idempotency-Key", "order-17"
	wantText(t, s.call(t, "hold", `{"customer":"ann","seats":2,"minutes":5}`, header, id), s.file(t, "shown/due.json"))
	wantText(t, s.call(t, "hold", `{"customer":"ann","seats":9,"minutes":5}`, header, id), `"refusal":"id-reused"`)
}

func (s *shop) checkTimers(t *testing.T) {
	await(t, `"state":"expired"`, func() string { return s.entry(t, "orders", "2") })
	wantText(t, s.entry(t, "orders", "3"), `"state":"held"`)
}

func (s *shop) checkRoom(t *testing.T) {
	pay := func(order int, ticket string) string {
		return send(t, http.MethodPost, s.app+"/pay", fmt.Sprintf(`{"order":%d}`, order), "Spacegrid-Ticket", ticket)
	}
	ticket := func(visitor string) string { return s.file(t, "shown/"+visitor+".ticket") }

	rooms := send(t, http.MethodGet, s.port+"/v1/rooms", "")
	for _, field := range []string{`"paused":true`, `"waiting":2,`, `"admitted":2,`, `"per_minute":600,`, `"stay_seconds":7200,`} {
		wantText(t, rooms, field)
	}
	wantText(t, pay(3, ticket("spent")), `"refusal":"ticket-spent"`)
	wantText(t, pay(3, ticket("second")), `"position":2,`)
	wantText(t, pay(3, "new"), `"position":3,`)

	// The payment succeeds only if it finds the order's timer to cancel.
	wantText(t, pay(3, ticket("admitted")), `"state":"paid"`)

	// A visitor who has waited since the release gets through to the method, which refuses the expired order.
	wantText(t, send(t, http.MethodPatch, s.port+"/v1/rooms/shop/sale", `{"paused":false}`), `"paused":false`)
	await(t, `"refusal":"not-held"`, func() string { return pay(2, ticket("first")) })
}

// checkDatabase restores the release's database from its dump. The tables must get the write that the release could not
// deliver, and those of the checks before.
func (s *shop) checkDatabase(t *testing.T) {
	server := postgrestest.Start(t, "fsync = off", "wal_level = logical")
	t.Cleanup(func() { server.Close() })
	dsn := server.NewDatabase(t)
	conn, err := pgx.Connect(t.Context(), dsn)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close(t.Context())
	if _, err := conn.Exec(t.Context(), s.file(t, "database.sql")+"RESET search_path"); err != nil {
		t.Fatal(err)
	}
	query := func(sql string) func() string {
		return func() (text string) {
			if err := conn.QueryRow(t.Context(), sql).Scan(&text); err != nil {
				t.Fatal(err)
			}
			return text
		}
	}

	s.start(t, dsn)
	await(t, "{ann,bob,cy,dee}", query("SELECT array_agg(name ORDER BY name)::text FROM customers"))
	await(t, "{paid,expired,paid}", query("SELECT array_agg(state ORDER BY id)::text FROM orders"))

	if _, err := conn.Exec(t.Context(), "UPDATE shows SET cents = 3000"); err != nil {
		t.Fatal(err)
	}
	await(t, `"cents":3000`, func() string { return s.entry(t, "shows", "gala") })
}

// file returns a file of the archive.
func (s *shop) file(t *testing.T, name string) string {
	return strings.TrimSpace(string(readFile(t, filepath.Join(s.dir, name))))
}

func (s *shop) entry(t *testing.T, space, key string) string {
	return send(t, http.MethodGet, s.port+"/v1/spaces/"+space+"/entries/"+key, "")
}

func (s *shop) call(t *testing.T, method, request string, header ...string) string {
	return send(t, http.MethodPost, s.port+"/v1/units/shop/"+method, `{"request":`+request+`}`, header...)
}

// send returns the body of the answer, whatever its status. header is empty, or a name and a value.
func send(t *testing.T, method, url, body string, header ...string) string {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), method, url, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	r.Close = true
	r.Header.Set("Content-Type", "application/json")
	if len(header) > 0 {
		r.Header.Set(header[0], header[1])
	}

	response, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	answer, err := io.ReadAll(response.Body)
	if err != nil {
		t.Fatal(err)
	}
	return string(answer)
}

func wantText(t *testing.T, got, want string) {
	t.Helper()
	if !strings.Contains(got, want) {
		t.Errorf("got %s, want %s", got, want)
	}
}

// await waits until the result of read contains want.
func await(t *testing.T, want string, read func() string) {
	t.Helper()
	err := lab.Poll(t.Context(), waitLimit, "wait for "+want, func(context.Context) error {
		if got := read(); !strings.Contains(got, want) {
			return fmt.Errorf("got %s", got)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}
