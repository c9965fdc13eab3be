package gossip

import (
	"runtime"
	"testing"
	"testing/synctest"
	"time"
)

// New meta is not lost when it is announced while a restarted member refutes its own departure. The
// two collide about once in 500 restarts, so use -count to look for that.
func TestMetaSurvivesARefutation(t *testing.T) {
	for delay := range 50 {
		synctest.Test(t, func(t *testing.T) {
			c := newClique(t)
			defer c.close()
			seed, meta := c.startAt("a", metaOf("a")).self.String(), metaOf("b")
			b := c.startAt("b", meta, seed)
			within(t, time.Minute, "b is known", func() bool { return c.knownEverywhere(b, meta) })
			b.Leave(time.Second)
			b.Close()
			meta.Boot++
			b = c.startAt("b", meta, seed)
			for range 2 * delay {
				runtime.Gosched()
			}
			meta.Flags = FlagAdmitted
			if err := b.UpdateMeta(meta); err != nil {
				t.Fatal(err)
			}
			within(t, time.Minute, "the new meta is known", func() bool { return c.knownEverywhere(b, meta) })
		})
	}
}
