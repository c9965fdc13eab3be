package processingunit_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/spacegrid/spacegrid/gateway/resp"
	"github.com/spacegrid/spacegrid/gateway/web"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/client"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/internal/proof/accesstest"
	"github.com/spacegrid/spacegrid/processingunit"
)

// errClosedToday is a refusal whose code sounds like an error of the grid.
var errClosedToday = processingunit.Refusal("unavailable")

// failures are what the functions of faultyUnit return, by the name in their request.
var failures = map[string]error{
	"loading":  fmt.Errorf("prices: %w", grid.ErrLoading),
	"stale":    fmt.Errorf("prices: %w", grid.ErrStale),
	"locked":   fmt.Errorf("prices: %w", grid.ErrLocked),
	"refusal":  fmt.Errorf("%w: %w", errClosedToday, grid.ErrLoading),
	"notfound": grid.ErrNotFound,
	"plain":    errors.New("the tax table has a gap"),
}

var (
	faultyMethod  = processingunit.Method[counter, int]{Unit: "faulty", Name: "method"}
	faultyAcross  = processingunit.Method[counter, int]{Unit: "faulty", Name: "across"}
	faultyScatter = processingunit.Scatter[counter, int]{Unit: "faulty", Name: "scatter"}
	faultyWriter  = processingunit.Scatter[counter, int]{Unit: "faulty", Name: "writer", Writes: true}
	faultyQuote   = processingunit.Service[counter, int]{Unit: "faulty", Name: "quote", Idempotent: true}
	faultyCharge  = processingunit.Service[counter, int]{Unit: "faulty", Name: "charge"}
)

func faultyUnit() *processingunit.Unit {
	u := processingunit.New("faulty")
	counters := processingunit.Space[counter](u, "counters")
	write := func(_ context.Context, tx *grid.Tx, r counter) (int, error) {
		return 0, errors.Join(counters.In(tx).Write(r), failures[r.Name])
	}
	part := func(_ context.Context, _ *grid.Tx, r counter) (int, error) { return 0, failures[r.Name] }
	serve := func(_ context.Context, r counter) (int, error) { return 0, failures[r.Name] }
	faultyMethod.Handle(u, write)
	faultyAcross.HandleAcross(u, write)
	faultyScatter.Handle(u, part, func(a, b int) int { return a + b })
	faultyWriter.Handle(u, part, func(a, b int) int { return a + b })
	faultyQuote.Handle(u, serve)
	faultyCharge.Handle(u, serve)
	return u
}

// A transient error of the grid that a function returns is ErrUnavailable for its caller, at once and without
// effect, and a request id does not remember it. Refusals and other errors stay refusals.
func TestTransientErrorsAreRetryable(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		c.Deploy(faultyUnit)
		ctx := t.Context()
		for _, g := range []*grid.Grid{c.Member(0), c.Dial()} {
			for kind, call := range map[string]func(context.Context, *grid.Grid, counter) (int, error){
				"method": faultyMethod.Call, "across": faultyAcross.Call, "scatter": faultyScatter.Call, "writer": faultyWriter.Call, "service": faultyQuote.Call,
				"method with an id": func(ctx context.Context, g *grid.Grid, r counter) (int, error) {
					return faultyMethod.CallOnce(ctx, g, "id", r)
				},
				"across with an id": func(ctx context.Context, g *grid.Grid, r counter) (int, error) {
					return faultyAcross.CallOnce(ctx, g, "id", r)
				},
			} {
				for name := range failures {
					begun := time.Now()
					_, err := call(ctx, g, counter{Name: name})
					_, refused := errors.AsType[*grid.HandlerError](err)
					transient := name == "loading" || name == "stale" || name == "locked"
					if errors.Is(err, grid.ErrUnavailable) != transient || refused == transient || errors.Is(err, grid.ErrLoading) != (name == "loading") ||
						errors.Is(err, errClosedToday) != (name == "refusal") || errors.Is(err, grid.ErrNotFound) != (name == "notfound") ||
						transient && !strings.Contains(err.Error(), "prices: ") || time.Since(begun) > time.Second {
						t.Errorf("%s that returns %s, after %v: %T %v", kind, name, time.Since(begun), err, err)
					}
				}
			}
		}
		if left := all(t, counters(t, c.Member(0), "counters"), nil); len(left) > 0 {
			t.Errorf("calls that failed have written %v", left)
		}
		// Another request with an id that was remembered would be refused as id-reused.
		if _, err := faultyMethod.CallOnce(ctx, c.Member(0), "id", counter{Name: "loading", N: 1}); !errors.Is(err, grid.ErrLoading) {
			t.Error(err)
		}
	})
}

// An unexpected error is logged, but once a second at most. Refusals and the outcomes of conditions are not.
func TestUnexpectedErrorsAreLogged(t *testing.T) {
	var log warningLog
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		c.Deploy(faultyUnit)
		for range 2 {
			for range 20 {
				for _, name := range []string{"refusal", "notfound", "loading", "plain"} {
					faultyMethod.Call(t.Context(), c.Member(0), counter{Name: name})
					faultyCharge.Call(t.Context(), c.Member(0), counter{Name: name})
				}
			}
			time.Sleep(time.Second)
		}
		for _, function := range []string{"handler=method", "service=charge"} {
			if plain, loading, lines := log.count(function, "tax table"), log.count(function, "prices: "), log.count(function); plain != 2 || loading != 2 || lines != 4 {
				t.Errorf("%s: %d lines, %d of the unexpected error and %d of the transient one", function, lines, plain, loading)
			}
		}
	}, log.option())
}

// Every port says that a transient error may be retried, and whether the function may have had effects. The
// load of the unit has each function's last error.
func TestTransientErrorsThroughThePorts(t *testing.T) {
	ctx, quiet := t.Context(), slog.New(slog.DiscardHandler)
	g := must(grid.Open(ctx, grid.Config{Name: "m1", Partitions: 4, Listen: "127.0.0.1:0", Gossip: "127.0.0.1:0"}))
	defer g.Close()
	accesstest.Must(t, faultyUnit().Deploy(ctx, g))
	base := serveHTTP(t, g)
	commands := resp.NewCommands(resp.CommandsConfig{Grid: g, Logger: quiet})
	redisPort, listener := resp.New(resp.Config{Handler: commands, Logger: quiet}), must(net.Listen("tcp", "127.0.0.1:0"))
	commands.Bind(redisPort)
	go redisPort.Serve(listener)
	defer redisPort.Close()
	redisClient := redis.NewClient(&redis.Options{Addr: listener.Addr().String(), MaxRetries: -1})
	defer redisClient.Close()
	light := must(client.Dial(ctx, g.Node().Addr()))
	defer light.Close()

	const safe, ran, refused = `"retryable":true,"indeterminate":false`, `"retryable":true,"indeterminate":true`, `"retryable":false`
	for _, c := range []struct {
		function, failure string
		status            int
		flags, word       string
	}{
		{"method", "loading", 503, safe, "LOADING "},
		{"method", "stale", 503, safe, "TRYAGAIN "},
		{"scatter", "loading", 503, safe, "LOADING "},
		{"quote", "stale", 503, safe, "TRYAGAIN "},
		{"charge", "loading", 503, ran, "INTERRUPTED "},
		{"method", "refusal", 422, refused, "REFUSED unavailable "},
		{"method", "plain", 422, refused, "REFUSED - "},
	} {
		key, request := "", fmt.Sprintf(`{"name":%q}`, c.failure)
		body := fmt.Sprintf(`{"request":%s}`, request)
		if c.function == "method" {
			key, body = c.failure, fmt.Sprintf(`{"key":%q,"request":%s}`, c.failure, request)
		}
		if status, text := sendHTTP(http.MethodPost, base+"/v1/units/faulty/"+c.function, body); status != c.status || !strings.Contains(text, c.flags) {
			t.Errorf("HTTP %+v: %d %s", c, status, text)
		}
		if err := redisClient.Do(ctx, "SPACE.CALL", "faulty", c.function, key, request).Err(); !strings.HasPrefix(fmt.Sprint(err), c.word) {
			t.Errorf("Redis %+v: %v", c, err)
		}
		if c.function == "scatter" { // the light client has none
			continue
		}
		_, err := light.Call(ctx, "faulty", c.function, []byte(key), must(grid.Marshal(counter{Name: c.failure})))
		_, isRefusal := errors.AsType[*client.HandlerError](err)
		if errors.Is(err, client.ErrUnavailable) != (c.flags == safe) || isRefusal == (c.flags == safe) || errors.Is(err, client.ErrServiceInterrupted) != (c.flags == ran) {
			t.Errorf("light client %+v: %v", c, err)
		}
	}
	if _, text := sendHTTP(http.MethodGet, base+"/v1/units/faulty/load", ""); !strings.Contains(text, `"last_error":{"error":"the tax table has a gap","instance":"m1","at":"`) {
		t.Errorf("the load lacks the method's last error: %s", text)
	}
}

// serveHTTP serves the HTTP port of a member until the test ends, and returns its URL.
func serveHTTP(t *testing.T, g *grid.Grid) string {
	port, listener := must(web.New(web.Config{Grid: g, Logger: slog.New(slog.DiscardHandler)})), must(net.Listen("tcp", "127.0.0.1:0"))
	go port.Serve(listener)
	t.Cleanup(func() {
		http.DefaultClient.CloseIdleConnections()
		port.Close()
	})
	return "http://" + listener.Addr().String()
}

// sendHTTP returns the status and the body of a response. header has names and values in turn.
func sendHTTP(method, url, body string, header ...string) (int, string) {
	request := must(http.NewRequest(method, url, strings.NewReader(body)))
	for i := 0; i < len(header); i += 2 {
		request.Header.Set(header[i], header[i+1])
	}
	response := must(http.DefaultClient.Do(request))
	defer response.Body.Close()
	return response.StatusCode, string(must(io.ReadAll(response.Body)))
}
