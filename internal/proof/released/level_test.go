//go:build proof

package released

import (
	"fmt"
	"log/slog"
	"net"
	"path/filepath"
	"sync"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/spacegrid/spacegrid/gateway/resp"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
)

// redisClient returns a client of a Redis port in front of g.
func redisClient(t *testing.T, g *grid.Grid) *redis.Client {
	t.Helper()
	log := slog.New(slog.DiscardHandler)
	server := resp.New(resp.Config{Handler: resp.NewCommands(resp.CommandsConfig{Grid: g, Logger: log}), Logger: log})
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	go server.Serve(listener)
	client := redis.NewClient(&redis.Options{Addr: listener.Addr().String(), MaxRetries: -1, ReadTimeout: -1})
	t.Cleanup(func() {
		client.Close()
		server.Close()
	})
	return client
}

// Before the upgrade from 0.4.6 is finished, commands cannot be isolated. Beside transactions over
// several partitions a MULTI is atomic all the same, and a pipeline reads its own write.
func TestLocksBelowLevelAtomic(t *testing.T) {
	g := open(t, filepath.Join(unpack(t, "testdata/1d9831c.tar.gz"), "data"))
	t.Cleanup(func() { g.Close() })
	if level := g.Router().State().Level; level != space.LevelParties {
		t.Fatalf("the level is %d", level)
	}
	client, ctx := redisClient(t, g), t.Context()
	const rounds = 150
	var wg sync.WaitGroup
	for _, to := range []string{"b", "{a}y"} {
		wg.Go(func() {
			for range rounds {
				multi := client.TxPipeline()
				multi.Decr(ctx, "{a}x")
				multi.Exists(ctx, "{a}k")
				multi.Incr(ctx, to)
				if _, err := multi.Exec(ctx); err != nil {
					t.Errorf("a transfer to %s: %v", to, err)
				}
			}
		})
	}
	wg.Go(func() {
		for i := range rounds {
			pipeline := client.Pipeline()
			pipeline.Set(ctx, "{a}k", i, 0)
			read := pipeline.Get(ctx, "{a}k")
			if _, err := pipeline.Exec(ctx); err != nil || read.Val() != fmt.Sprint(i) {
				t.Errorf("after SET %d, GET gives %q, %v", i, read.Val(), err)
			}
		}
	})
	wg.Wait()
	if got, want := fmt.Sprint(client.MGet(ctx, "{a}x", "{a}y", "b").Val()), fmt.Sprint([]int{-2 * rounds, rounds, rounds}); got != want {
		t.Errorf("the keys are %s, want %s", got, want)
	}
}

// At the level of every release, a MULTI takes effect once and as a whole, whatever its reads reply.
func TestMultiAtEarlierLevels(t *testing.T) {
	for _, release := range []string{"3d75f7a", "1d9831c", "427538a1", "5dc3cee5", "a44dc660"} {
		g := open(t, filepath.Join(unpack(t, "testdata/"+release+".tar.gz"), "data"))
		t.Cleanup(func() { g.Close() })
		client, ctx := redisClient(t, g), t.Context()
		client.Set(ctx, "{u}text", "x", 0)
		for _, read := range [][]any{{"HGET", "{u}text", "f"}, {"HGETALL", "{u}absent"}, {"HEXISTS", "{u}absent", "f"}, {"LRANGE", "{u}text", 0, -1}} {
			client.Del(ctx, "{u}n")
			multi := client.TxPipeline()
			count, inside := multi.Incr(ctx, "{u}n"), multi.Do(ctx, read...)
			_, _ = multi.Exec(ctx) // each command has its own error
			if alone, n := client.Do(ctx, read...), client.Get(ctx, "{u}n"); count.Val() != 1 || n.Val() != "1" || inside.String() != alone.String() {
				t.Errorf("%s: %v; %v; then %v", release, count, inside, n)
			}
		}
	}
}

// At the level of 0.5.0, a partition fails single changes of bits once their command has used up its budget.
// A MULTI and a pipeline succeed as a whole all the same.
func TestManyBitsAtTheLevelOfTheirRelease(t *testing.T) {
	g := open(t, filepath.Join(unpack(t, "testdata/427538a1.tar.gz"), "data"))
	t.Cleanup(func() { g.Close() })
	client, ctx := redisClient(t, g), t.Context()
	for key, commands := range map[string]redis.Pipeliner{"multi": client.TxPipeline(), "pipeline": client.Pipeline()} {
		client.SetBit(ctx, key, 8_000_000, 1)
		for i := range int64(200) {
			commands.SetBit(ctx, key, i, 1)
		}
		if _, err := commands.Exec(ctx); err != nil || client.BitCount(ctx, key, nil).Val() != 201 {
			t.Errorf("%v: %v", client.BitCount(ctx, key, nil), err)
		}
	}
}
