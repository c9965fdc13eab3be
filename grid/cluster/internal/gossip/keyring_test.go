package gossip

import (
	"bytes"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// A member hears those that use either of its keys, and no longer one whose key it has removed.
func TestRemovedKeyIsNotHeard(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newClique(t)
		defer c.close()
		old, fresh := bytes.Repeat([]byte{1}, 32), bytes.Repeat([]byte{2}, 32)
		var ring Keyring
		ring.Set([][]byte{old})
		seed := c.start(ring.Secure(GossipConfig{Meta: metaOf("a")})).cfg.Transport.Addr()
		for _, x := range []struct {
			ring  [][]byte
			name  string
			key   []byte
			heard bool
		}{{[][]byte{old, fresh}, "b", fresh, true}, {[][]byte{fresh, old}, "c", old, true}, {[][]byte{fresh}, "d", old, false}} {
			ring.Set(x.ring)
			c.start(GossipConfig{Meta: metaOf(x.name), Key: x.key}, seed)
			time.Sleep(time.Second)
			if sees := c.sees("a"); strings.Contains(sees, x.name+":") != x.heard {
				t.Errorf("after %s has started, a sees %q", x.name, sees)
			}
		}
	})
}
