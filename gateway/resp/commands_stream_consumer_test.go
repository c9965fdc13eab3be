package resp

import (
	"testing"

	"github.com/spacegrid/spacegrid/grid/gridtest"
)

// XGROUP DELCONSUMER removes more pending entries than one request may change, and only those of its consumer. In a
// transaction it is refused as a whole.
func TestLargeConsumerIsRemovedInSteps(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		p := connectTo(t, CommandsConfig{Grid: c.Member(0)})
		p.expect("XGROUP CREATE s g 0 MKSTREAM", `\+OK`)
		for range 7 {
			p.expect(`EVAL "for i = 1, 1e4 do redis.call('xadd', 's', '1-*', 'f', 1) end" 1 s`, `nil`)
			p.ask("XREADGROUP GROUP g few COUNT 1 STREAMS s >;XREADGROUP GROUP g many STREAMS s >")
		}
		p.expect("MULTI;XGROUP DELCONSUMER s g many;EXEC", `.*-ERR .*split.*`)
		p.expect("XGROUP DELCONSUMER s g many;XPENDING s g;XGROUP DELCONSUMER s g many", `69993;\[7 "1-0" "1-60000" \[\["few" "7"\]\]\];0`)
	}, smallGrid)
}
