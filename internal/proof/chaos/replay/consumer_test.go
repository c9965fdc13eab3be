//go:build proof

package replay

import (
	"strings"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
)

// An XREADGROUP that gets nothing may create its consumer only while another client writes the stream.
func TestAnEmptyReadCreatesItsConsumerOnlyInARace(t *testing.T) {
	m := startModel(t)
	sent := func(call, end time.Duration, line string, got reply) *request {
		return &request{kind: single, commands: []command{{args: strings.Fields(line), keys: []string{"s"}, got: got}}, call: call, end: end}
	}
	nothing := reply{Kind: '*', Null: true}
	for name, c := range map[string]struct {
		writeEnd time.Duration
		created  string // the reply of a later CREATECONSUMER: 0 if the read has created it
		valid    bool
	}{
		"a race, created":      {5, "0", true},
		"a race, not created":  {5, "1", true},
		"no race, created":     {3, "0", false},
		"no race, not created": {3, "1", true},
	} {
		r := &round{level: space.NewestLevel, db: partitioned, protocol: 2, keys: []string{"s"}, index: map[string]int{"s": 0}}
		r.sent = []*request{
			sent(0, 1, "XGROUP CREATE s g 0 MKSTREAM", reply{Kind: '+', Text: "OK"}),
			sent(2, c.writeEnd, "XREADGROUP GROUP g d STREAMS s >", nothing),
			sent(4, 6, "XREADGROUP GROUP g c STREAMS s >", nothing),
			sent(7, 8, "XGROUP CREATECONSUMER s g c", reply{Kind: ':', Text: c.created}),
		}
		if _, err := r.check(m); (err == nil) != c.valid {
			t.Errorf("%s: %v", name, err)
		}
	}
}
