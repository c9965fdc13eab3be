//go:build proof

package replay

import (
	"strings"
	"testing"
	"time"
)

// A grid below level 16 refuses the commands that need it, and serves the others as its release did.
func TestBelowLevel16(t *testing.T) {
	const refused = "needs a grid at level 16"
	s := startStage(t, layout{members: 1, groups: 1, archive: "427538a1"})
	c := s.connect(&round{protocol: 2, db: partitioned}, 0, time.Now())
	defer c.Close()
	for _, step := range [][2]string{
		{"PFADD|h|a", refused}, {"PFMERGE|h|i", refused}, {"PFCOUNT|h", "0"},
		{"EVAL|return redis.call('pfadd', 'h', 'a')|0", refused},
		{"FUNCTION|LOAD|" + library(), refused}, {"FCALL|swap|0", "ERR Function not found"}, {"FUNCTION|FLUSH", "OK"},
		{"INCRBYFLOAT|f|0.1", "0.1"}, {"INCRBYFLOAT|f|0.2", "0.30000000000000004"},
		{"ZADD|z|0|a|0|b", "2"}, {"ZLEXCOUNT|z|[a|[z", "2"},
		{"GEOADD|g|1|1|m", "1"}, {"GEOSEARCHSTORE|near|g|FROMMEMBER|m|BYRADIUS|1|m", "1"},
		{"XGROUP|CREATE|s|g|0|MKSTREAM", "OK"}, {"XGROUP|DELCONSUMER|s|g|c", "0"},
	} {
		replies, err := c.send(strings.Split(step[0], "|"))
		must(t, err)
		if got := replies[0]; got.Text != step[1] && (step[1] != refused || !strings.Contains(got.Text, refused)) {
			t.Errorf("%s: %v, want %s", step[0], got, step[1])
		}
	}
}
