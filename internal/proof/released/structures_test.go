//go:build proof

package released

import (
	"path/filepath"
	"strings"
	"testing"
)

// Before the upgrade from 0.4.6 is finished, every write of a structure or of bits is refused with what to do, reads
// find nothing, and hashes work as before.
func TestStructureCommandsBelowTheirLevel(t *testing.T) {
	g := open(t, filepath.Join(unpack(t, "testdata/1d9831c.tar.gz"), "data"))
	t.Cleanup(func() { g.Close() })
	client, ctx := redisClient(t, g), t.Context()
	for _, command := range [][]any{
		{"LPUSH", "k", 1}, {"SADD", "k", 1}, {"ZADD", "k", 1, 1}, {"XADD", "k", "*", "f", 1}, {"SETBIT", "k", 1, 1},
		{"BITFIELD", "k", "INCRBY", "u8", 0, 1}, {"BLPOP", "k", 0}, {"XREAD", "BLOCK", 0, "STREAMS", "k", 0},
	} {
		multi := client.TxPipeline()
		multi.Get(ctx, "elsewhere")
		queued := multi.Do(ctx, command...)
		multi.Exec(ctx)
		errs := []error{client.Do(ctx, command...).Err(), queued.Err()}
		if command[0] == "BLPOP" || command[0] == "XREAD" { // in MULTI they only read
			errs = errs[:1]
		}
		for _, err := range errs {
			if err == nil || !strings.Contains(err.Error(), "spacegrid upgrade finish") {
				t.Errorf("%v: %v", command, err)
			}
		}
	}
	if items, err := client.LRange(ctx, "k", 0, -1).Result(); len(items) > 0 || err != nil {
		t.Errorf("LRANGE: %v, %v", items, err)
	}
	client.HSet(ctx, "k", "f", strings.Repeat("x", 100_000))
	if encoding := client.ObjectEncoding(ctx, "k").Val(); encoding != "listpack" || len(client.HGet(ctx, "k", "f").Val()) != 100_000 {
		t.Errorf("the hash is a %s", encoding)
	}
	if client.HDel(ctx, "k", "f").Val() != 1 || client.Do(ctx, "SET", "k", 1, "NX").Err() != nil {
		t.Error("the emptied hash is still there")
	}
}
