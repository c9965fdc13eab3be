package processingunit_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/shopspring/decimal"

	"github.com/spacegrid/spacegrid/gateway/resp"
	"github.com/spacegrid/spacegrid/gateway/web"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/internal/admin/unitcall"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/processingunit"
)

type booking struct {
	Room  int    `grid:"room,routing"`
	Guest string `grid:"guest"`
}

func hotel() *processingunit.Unit {
	u := processingunit.NewWith("hotel", processingunit.Config{RefuseUnknownFields: true})
	processingunit.Method[booking, booking]{Unit: "hotel", Name: "book"}.Handle(u, func(_ context.Context, _ *grid.Tx, b booking) (booking, error) { return b, nil })
	processingunit.Handle(u, "rate", func(_ context.Context, _ *grid.Txn, n int) (int, error) { return n, nil })
	processingunit.Scatter[struct{}, int]{Unit: "hotel", Name: "count"}.Handle(u,
		func(context.Context, *grid.Tx, struct{}) (int, error) { return 1, nil }, func(a, b int) int { return a + b })
	return u
}

// concierge has a service, and a method that no worker runs.
func concierge() *processingunit.Unit {
	u := processingunit.New("desk")
	processingunit.Service[booking, string]{Unit: "desk", Name: "greet"}.Handle(u, func(_ context.Context, b booking) (string, error) { return "hi " + b.Guest, nil })
	processingunit.Handle(u, "log", func(_ context.Context, _ *grid.Txn, n int) (int, error) { return n, nil })
	return u
}

type bill struct {
	Total decimal.Decimal               `grid:"total,decimal"`
	Text  string                        `grid:"text,decimal"`
	Lines []map[string]*decimal.Decimal `grid:"lines"`
	Rate  float64                       `grid:"rate"`
}

// A float64 would end these amounts in 8. The rate is a float, and is rounded.
const (
	billJSON = `{"total":99999999999999.99,"text":99999999999999.99,"lines":[{},{"tea":99999999999999.99}],"rate":99999999999999.99}`
	billRead = "99999999999999.99 99999999999999.99 99999999999999.99 99999999999999.98"
)

func cashier() *processingunit.Unit {
	u := processingunit.New("till")
	processingunit.Service[bill, string]{Unit: "till", Name: "read"}.Handle(u, func(_ context.Context, b bill) (string, error) {
		return fmt.Sprintf("%v %s %v %.2f", b.Total, b.Text, b.Lines[1]["tea"], b.Rate), nil
	})
	return u
}

// In a secured grid of three, a user sees the handlers of the units that they may call, also those that only a worker
// runs. A client has the key of a method derived, and gets no advice about other units.
func TestHandlersAreListedByRights(t *testing.T) {
	runSecured(t, 3, func(t *testing.T, c *gridtest.Cluster, login func(user, rules string) *grid.Grid) {
		ctx := t.Context()
		c.Deploy(hotel)
		must(0, concierge().DeployWorkers(ctx, login("worker", "run:desk")))
		list := func(g *grid.Grid) string {
			all := must(g.Host().Dispatcher().Handlers(ctx))
			names := all.Missing
			for _, unit := range []string{"desk", "hotel"} {
				for _, h := range all.Units[unit] {
					names = append(names, fmt.Sprintf("%s/%s:%s", unit, h.Name, h.Kind))
				}
			}
			return strings.Join(names, " ")
		}
		const ofHotel = "hotel/book:method hotel/count:scatter hotel/rate:method"
		for m := range 3 {
			c.Await("the worker is listed", func() bool { return list(c.Member(m)) == "desk/greet:service "+ofHotel })
		}
		ann := login("ann", "call:hotel")
		if got := list(ann); got != ofHotel {
			t.Errorf("ann sees %s", got)
		}
		call := func(g *grid.Grid, unit, name string) error {
			c := unitcall.Call{Unit: unit, Handler: name, Request: must(msgp.FromJSON(nil, []byte(`{"room":7}`)))}
			_, err := c.Do(ctx, g, func(key []byte) ([]byte, error) { return g.Call(ctx, unit, name, key, c.Request) })
			return err
		}
		if err := call(ann, "hotel", "book"); err != nil {
			t.Error(err)
		}
		if err := call(ann, "desk", "gret"); !errors.Is(err, grid.ErrDenied) || strings.Contains(err.Error(), "greet") {
			t.Errorf("a unit that ann may not call: %v", err)
		}
		if _, err := ann.Host().Dispatcher().Key(ctx, "desk", "log", nil); !errors.Is(err, grid.ErrDenied) {
			t.Errorf("the key for such a unit: %v", err)
		}
		c.Kill(2)
		if all := must(c.Member(0).Host().Dispatcher().Handlers(ctx)); len(all.Units["hotel"]) != 3 || fmt.Sprint(all.Missing) != "[m3]" {
			t.Errorf("without a member: %+v", all)
		}
	})
}

// The ports of a member and of a worker publish the types, derive keys, and name what was meant.
func TestHandlersAtThePorts(t *testing.T) {
	ctx, quiet := t.Context(), slog.New(slog.DiscardHandler)
	g := must(grid.Open(ctx, grid.Config{Partitions: 4, Listen: "127.0.0.1:0", Gossip: "127.0.0.1:0", Logger: quiet}))
	defer g.Close()
	must(0, errors.Join(hotel().Deploy(ctx, g), concierge().Deploy(ctx, g), cashier().Deploy(ctx, g)))
	remote := must(grid.Dial(ctx, g.Node().Addr()))
	defer remote.Close()
	defer http.DefaultClient.CloseIdleConnections()
	has := func(got string, want ...string) {
		t.Helper()
		for _, part := range want {
			if !strings.Contains(got, part) {
				t.Errorf("%.400s lacks %s", got, part)
			}
		}
	}
	for _, handle := range []*grid.Grid{g, remote} {
		port, listener := must(web.New(web.Config{Grid: handle, Logger: quiet})), must(net.Listen("tcp", "127.0.0.1:0"))
		go port.Serve(listener)
		fetch := func(method, path, body string) string {
			response := must(http.DefaultClient.Do(must(http.NewRequestWithContext(ctx, method, "http://"+listener.Addr().String()+path, strings.NewReader(body)))))
			defer response.Body.Close()
			return fmt.Sprintf("%d %s", response.StatusCode, must(io.ReadAll(response.Body)))
		}
		for _, c := range [][]string{
			{"hotel/book", `{"request":{"room":7}}`, "200 ", `"room":7`},
			{"hotel/book", `{"request":{"room":"7"}}`, "200 ", `"room":7`},
			{"hotel/book", `{"key":7,"request":{"room":7}}`, "200 "},
			{"hotel/book", `{"key":8,"request":{"room":7}}`, "422 ", "routed by"},
			{"hotel/book", `{"request":{"room":"x"}}`, "422 ", "malformed request"},
			{"hotel/book", `{"request":{"room":7,"gest":"ann"}}`, "422 ", `did you mean \"guest\"`},
			{"hotel/rate", `{"request":1}`, "400 ", "is a method"},
			{"hotel/count", `{}`, `200 {"response":4}`},
			{"desk/greet", `{"request":{"guest":"ann","other":1}}`, `200 {"response":"hi ann"}`},
			{"till/read", `{"request":` + billJSON + `}`, "200 ", billRead},
			{"desk/greet", `{"key":"k"}`, "404 ", "call it without a key"},
			{"hotel/bookk", `{}`, "400 ", `did you mean \"book\"`},
			{"hotle/book", `{"key":7}`, "404 ", `did you mean \"hotel\"`},
		} {
			has(fetch(http.MethodPost, "/v1/units/"+c[0], c[1]), c[2:]...)
		}
		document := strings.TrimPrefix(fetch(http.MethodGet, "/openapi.json", ""), "200 ")
		has(document, `"/v1/units/hotel/book":{"post"`, `"/v1/units/{unit}/{handler}"`, `"operationId":"callDeskGreet"`,
			`"HotelBookRequest":{"type":"object","properties":{"room":{"type":"integer","format":"int64"},"guest":{"type":"string"}},"required":["room"],"additionalProperties":false}`,
			`"required":["request","key"]`)
		var parts struct {
			Components map[string]map[string]json.RawMessage `json:"components"`
		}
		must(0, json.Unmarshal([]byte(document), &parts))
		for _, ref := range strings.Split(document, `"$ref":"#/components/`)[1:] {
			ref, _, _ = strings.Cut(ref, `"`)
			if section, name, _ := strings.Cut(ref, "/"); parts.Components[section][name] == nil {
				t.Errorf("%s is not defined", ref)
			}
		}
		port.Close()
	}

	commands := resp.NewCommands(resp.CommandsConfig{Grid: g, Logger: quiet})
	port, listener := resp.New(resp.Config{Handler: commands, Logger: quiet}), must(net.Listen("tcp", "127.0.0.1:0"))
	commands.Bind(port)
	go port.Serve(listener)
	defer port.Close()
	client := redis.NewClient(&redis.Options{Addr: listener.Addr().String(), ReadTimeout: -1})
	defer client.Close()
	call := func(args ...any) string {
		return fmt.Sprint(client.Do(ctx, append([]any{"SPACE.CALL", "hotel"}, args...)...).Result())
	}
	has(call("book", "", `{"room":7}`, "ID", "a"), `"room":7`)
	has(call("book", "7", `{"room":7,"guest":"bob"}`, "ID", "a"), "id-reused") // both forms have the same key
	has(call("bok", "7", `{}`), "NOHANDLER", `did you mean "book"`)
	has(fmt.Sprint(client.Do(ctx, "SPACE.CALL", "till", "read", "", billJSON).Result()), billRead)
}
