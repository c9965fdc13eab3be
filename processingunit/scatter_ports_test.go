package processingunit_test

import (
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/spacegrid/spacegrid/gateway/resp"
	"github.com/spacegrid/spacegrid/gateway/web"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/proof/accesstest"
)

// The ports call a scatter without a key, and never report one that has written in part as refused.
func TestScatterThroughThePorts(t *testing.T) {
	g := must(grid.Open(t.Context(), grid.Config{Partitions: 4, Listen: "127.0.0.1:0", Gossip: "127.0.0.1:0"}))
	defer g.Close()
	accesstest.Must(t, ledgerUnit(grid.SpaceOptions{}).Deploy(t.Context(), g))
	fillLedger(t, g, 20, func(id int) ledgerRow { return ledgerRow{ID: id, Branch: id} })
	quiet := slog.New(slog.DiscardHandler)

	remote := must(grid.Dial(t.Context(), g.Node().Addr())) // as a worker's port has
	defer remote.Close()
	httpPort, listener := must(web.New(web.Config{Grid: remote, Logger: quiet})), must(net.Listen("tcp", "127.0.0.1:0"))
	go httpPort.Serve(listener)
	defer httpPort.Close()
	defer http.DefaultClient.CloseIdleConnections()
	for _, c := range []struct {
		path, body, id, want string
		status, lines        int
	}{
		{"raise", `{}`, "a", `"cents":20,`, 200, 1},
		{"raise?each=1", `{}`, "a", `{"partition":3,"response":{`, 200, 4},
		{"total", `{}`, "", `"cents":20,`, 200, 1},
		{"total?each=1", `{"key":"k"}`, "", "takes no key", 400, 1},
		{"typo?each=1", `{}`, "", "no such unit or handler", 404, 1},
		{"raise?each=1", `{"request":{"do":"refuse"}}`, "", `"indeterminate":true`, 200, 4},
		{"raise", `{"request":{"do":"refuse"}}`, "", "lacks 1 of 4 partitions", 504, 1},
	} {
		request := must(http.NewRequest(http.MethodPost, "http://"+listener.Addr().String()+"/v1/units/ledger/"+c.path, strings.NewReader(c.body)))
		request.Header.Set("Idempotency-Key", c.id)
		response := must(http.DefaultClient.Do(request))
		body := string(must(io.ReadAll(response.Body)))
		if response.Body.Close(); response.StatusCode != c.status || !strings.Contains(body, c.want) || strings.Count(body, "\n") != c.lines {
			t.Errorf("%+v: %s %s", c, response.Status, body)
		}
	}

	commands := resp.NewCommands(resp.CommandsConfig{Grid: g, Logger: quiet})
	redisPort, listener := resp.New(resp.Config{Handler: commands, Logger: quiet}), must(net.Listen("tcp", "127.0.0.1:0"))
	commands.Bind(redisPort)
	go redisPort.Serve(listener)
	defer redisPort.Close()
	client := redis.NewClient(&redis.Options{Addr: listener.Addr().String()})
	defer client.Close()
	if sum, err := client.Do(t.Context(), "SPACE.CALL", "ledger", "total", "", "{}").Text(); !strings.Contains(sum, `"rows":20`) {
		t.Errorf("the sum is %s, %v", sum, err)
	}
	err := client.Do(t.Context(), "SPACE.CALL", "ledger", "raise", "", `{"do":"refuse"}`).Err()
	if err == nil || !strings.HasPrefix(err.Error(), "INDETERMINATE grid: a scatter lacks 1 of 4") {
		t.Errorf("a refusal in one partition gives %v", err)
	}
}
