//go:build proof

package resp

import (
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/internal/encoding/structure"
)

// A range of more members than one request changes is removed in steps, before the next command of the pipeline. In a
// transaction it is refused, and so is the copy of a structure that is too large for one.
func TestRemovalOfALongRange(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		p := portOf(t, c.Member(0))()
		p.fill("ZADD z", "# m#", 0, structure.MaxEdits)
		p.fill("ZADD z", "# m#", structure.MaxEdits, structure.MaxEdits+10)
		p.expect("MULTI;ZREMRANGEBYSCORE z -inf +inf;EXEC;ZCARD z", `.*nothing was changed.*;65546`)
		p.expect("ZREMRANGEBYRANK z -65545 65543;ZRANGE z 0 -1", `65543;\["m0" "m65544" "m65545"\]`)

		for range 2 {
			p.fill("RPUSH l", strings.Repeat("x", structure.MaxElementBytes), 0, 5)
		}
		p.expect("SET to kept;RENAME l to;LLEN l;GET to", `\+OK;-ERR .*nothing was changed.*;10;"kept"`)
	}, smallGrid)
}

// Workers at every member move jobs from one list to their own while producers push, and none is lost, doubled or refused.
func TestMovesUnderContention(t *testing.T) {
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		const workers, each = 12, 15
		ports := []func() *portClient{portOf(t, c.Member(0)), portOf(t, c.Member(1)), portOf(t, c.Member(2))}
		var wg sync.WaitGroup
		for w := range workers {
			worker, producer := ports[w%3](), ports[(w+1)%3]()
			wg.Go(func() {
				for range each {
					job := strings.Trim(worker.ask(fmt.Sprintf("BLMOVE jobs work%d RIGHT LEFT 0", w)), `"`)
					worker.expect(fmt.Sprintf("MULTI;LREM work%d 1 %s;SADD done %[2]s;BITFIELD count INCRBY u16 0 1;EXEC", w, job), `.*;\[1 1 \[\d+\]\]`)
				}
			})
			wg.Go(func() {
				for i := range each {
					producer.expect(fmt.Sprintf("LPUSH jobs %d-%d", w, i), `\d+`)
				}
			})
		}
		wg.Wait()
		ports[0]().expect("SCARD done;BITFIELD_RO count GET u16 0;DBSIZE", `180;\[180\];2`)
	}, smallGrid)
}
