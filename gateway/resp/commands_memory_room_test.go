package resp

import (
	"fmt"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/proof/accesstest"
)

// withSmallMember gives only the last of so many members a memory limit, which it never seems to near.
func withSmallMember(members int, maxMemory int64) gridtest.Option {
	return func(c *grid.Config) {
		c.Tune = func(n *cluster.NodeConfig) { // grid.Config takes no limit that small
			if string(n.Name) == fmt.Sprint("m", members) {
				n.MaxMemory, n.NeededMemory = maxMemory, func() int64 { return 0 }
			}
		}
	}
}

// Caches whose limits exceed what the smallest member can hold share its room with each other and with other data, whichever
// member leads. INFO says so, and the setting stays. If the policy finds nothing to evict, no write is refused for that.
func TestCachesFitTheSmallestMember(t *testing.T) {
	const maxMemory, keys = 8 * cacheLimit, 3 * cacheKeys
	for _, size := range []struct{ members, groups int }{{1, 1}, {3, 3}} {
		gridtest.Run(t, size.members, func(t *testing.T, c *gridtest.Cluster) {
			p := portOf(t, c.Member(0))()
			p.expect("CONFIG SET maxmemory 100mb maxmemory-policy allkeys-lru", `\+OK`)
			fill := func(prefix string) (used, limit int) {
				time.Sleep(time.Second)
				p.store(prefix, 0, keys, "")
				time.Sleep(time.Second)
				return p.infoNumber("used_memory_dataset"), p.infoNumber("maxmemory_effective")
			}
			used, room := fill("a")
			if room > maxMemory/3 || used > room || used < room*3/4 || p.infoNumber("maxmemory") != 100<<20 {
				t.Fatalf("%v: the cache has %d bytes and room for %d, and a member %d", size, used, room, maxMemory)
			}

			p.expect("SPACE.CREATE other SHAPE bytes", `.*`)
			p.each("SPACE.WRITE other KEY k%d VALUE "+cacheValue, 0, cacheKeys/2, "")
			p.expect("SPACE.COUNT other", "95")
			if used, limit := fill("b"); limit > room-cacheLimit*2/5 || used > limit {
				t.Errorf("%v: beside other data, the cache has %d bytes and room for %d of %d", size, used, limit, room)
			}
			p.expect("SPACE.DROP other YES", `.*`)

			_, err := c.Member(0).CreateSpace(t.Context(), space.Definition{Name: "other", Shape: space.ShapeBytes, MemoryLimit: 100 << 20, Evict: space.EvictRandom})
			accesstest.Must(t, err)
			time.Sleep(time.Second)
			p.each("SPACE.WRITE other KEY k%d VALUE "+cacheValue, 0, keys, "")
			if used, limit := fill("c"); limit > room*3/5 || limit < room/2 || used > limit {
				t.Errorf("%v: beside another cache, the cache has %d bytes and room for %d of %d", size, used, limit, room)
			}

			p.expect("FLUSHDB;CONFIG SET maxmemory-policy volatile-lru", `\+OK;\+OK`)
			if used, _ := fill("d"); used < keys*cacheValueBytes {
				t.Errorf("%v: %d bytes are left of keys without an expiry", size, used)
			}
		}, withGroups(size.groups), withSmallMember(size.members, maxMemory))
	}
}
