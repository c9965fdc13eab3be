package resp

import (
	"fmt"
	"strings"
	"testing"
)

// A change that one entry refuses, after other partitions have done theirs, is an array of what
// was changed and ends with the error. If the refusing partition comes first, it is the error alone.
func TestChangeDoneInPart(t *testing.T) {
	_, address := startCommands(t, CommandsConfig{})
	p := dialPeer(t, address)
	for i := range 40 {
		p.check(t, "0", "HINCRBY", fmt.Sprint("key", i), "n", "0")
	}
	p.check(t, "1", "HSET", "other", "n", "never")
	for range 40 {
		reply := p.typed(t, "SPACE.CHANGE default MATCH {} LIMIT 100 ADD n 1")
		told := strings.Count(reply, `"key`)
		if changed := p.typed(t, "SPACE.QUERY default WHERE n=1"); strings.Count(changed, `"key`) != told {
			t.Fatalf("told %s, changed %s", reply, changed)
		}
		if told > 0 {
			if !strings.Contains(reply, "done in part") {
				t.Errorf("no error ends %s", reply)
			}
			return
		}
	}
	t.Error("nothing was ever changed")
}
