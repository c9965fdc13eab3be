package resp

import (
	"fmt"
	"math/rand/v2"
	"runtime"
	"strconv"
	"testing"

	"github.com/spacegrid/spacegrid/internal/proof/sweeptest"
)

// Sums in strings and in the fields that HSET has written have every digit that Redis gives them.
func TestFloatsAgainstRedis(t *testing.T) {
	if runtime.GOARCH != "amd64" {
		t.Skip("SKIPPED: the long double of Redis has another precision here")
	}
	_, member := startCommands(t, CommandsConfig{})
	c := dialTwins(t, startRedis(t), member, "2")
	for range 10 {
		c.compare([]string{"INCRBYFLOAT", "tenths", "0.1"}, []string{"HINCRBYFLOAT", "new", "tenths", "0.1"})
	}
	for seed := range sweeptest.Count(*redisSeeds) {
		s := stream{Rand: rand.New(rand.NewPCG(seed, 0))}
		number := func() string {
			return s.of("", "-") + s.of(strconv.Itoa(s.IntN(1000)), fmt.Sprintf("%d.%02d", s.IntN(100), s.IntN(100)), fmt.Sprint(s.Float64()),
				fmt.Sprintf("%de%d", s.IntN(100), s.IntN(50)-30), fmt.Sprint(s.Uint64()), "0x1.8p1", ".5", "0")
		}
		for range 20 {
			first := number()
			commands := [][]string{{"SET", "k", first}, {"HSET", "h", "f", first}}
			for range 5 {
				commands = append(commands, []string{"INCRBYFLOAT", "k", number()}, []string{"HINCRBYFLOAT", "h", "f", number()})
			}
			c.compare(commands...)
		}
	}
	c.ours.expectPrefix(t, `"1`, "INCRBYFLOAT", "large", "1.5e308")
	c.ours.expectPrefix(t, "-"+textNotFinite, "INCRBYFLOAT", "large", "1.5e308")
}
