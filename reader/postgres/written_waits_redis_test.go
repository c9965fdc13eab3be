package postgres_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/proof/postgrestest"
)

// The Redis port blames the database, and not the cluster, for a write that cannot get its verdict.
func TestRedisTellsThatTheDatabaseIsAway(t *testing.T) {
	t.Parallel()
	server := postgrestest.Start(t, "wal_level = logical", "fsync = off")
	t.Cleanup(func() { _ = server.Close() })
	s := openShop(t, server, hotelSchema+"; INSERT INTO t VALUES (1, 1, 5, 'ann')", grid.Config{})
	s.read("{table: t, space: db1, owner: grid, wait: true}")
	redis := s.redis.Conn()
	defer redis.Close()
	s.must(redis.Select(s.bounded(), 1).Err())
	s.must(server.Stop())
	for _, command := range [][]any{
		{"SPACE.WRITE", "db1", "KEY", "3", "JSON", `{"id": 3, "first": 8, "last": 9}`},
		{"HSET", "1", "first", 2},
	} {
		if text := fmt.Sprint(redis.Do(s.bounded(), command...).Err()); !strings.HasPrefix(text, "UNAVAILABLE ") || !strings.Contains(text, "it is away") {
			t.Errorf("%v: %s", command, text)
		}
	}
	s.must(server.Restart())
}
