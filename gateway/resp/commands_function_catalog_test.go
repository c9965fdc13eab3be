package resp

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/internal/network/access"
	"github.com/spacegrid/spacegrid/internal/proof/memorytest"
)

// Loading and deleting a library allocate about as much beside 900 others as beside 100.
func TestCostOfALibraryIsConstant(t *testing.T) {
	if !memorytest.Alone(t) {
		return
	}
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		p := connectTo(t, CommandsConfig{Grid: c.Member(0)})
		load := func(name string) { p.expectPrefix(t, `"l`, "FUNCTION", "LOAD", libraryWith(name, "return 1")) }
		remove := func(name string) { p.check(t, "+OK", "FUNCTION", "DELETE", name) }
		allocated := func(hundred int, do func(string)) uint64 {
			return memorytest.Sample(func() {
				for i := range 100 {
					do(fmt.Sprint("l", 100*hundred+i))
				}
			})
		}
		var loads, deletes [10]uint64
		for i := range loads {
			loads[i] = allocated(i, load)
		}
		p.expect("FCALL l999 0;FUNCTION STATS", `1;.*"libraries_count" 1000 "functions_count" 1000.*`)
		for i := range slices.Backward(deletes[:]) {
			deletes[i] = allocated(i, remove)
		}
		// A buffer of the member may grow in any one round.
		if min(loads[8], loads[9]) > 2*loads[1] || min(deletes[8], deletes[9]) > 2*deletes[1] {
			t.Errorf("bytes for each hundred loads: %d, and deletes: %d", loads, deletes)
		}
		p.expect("SPACE.COUNT "+access.FunctionSpace, "0")
	})
}

// Random changes get the replies of Redis and leave its libraries, while the catalog is plain, becomes indexed and is emptied.
func TestManyLibrariesAgainstRedis(t *testing.T) {
	t.Parallel()
	const names = 2 * maxPlainLibraries
	c, r := dialTwins(t, startRedis(t), startThree(t)[0], "2"), rand.New(rand.NewPCG(1, 2))
	sources := func(p *peer) []string {
		reply, _ := p.call("FUNCTION", "LIST", "WITHCODE")
		return slices.Sorted(slices.Values(regexp.MustCompile(`#!lua[^"]*`).FindAllString(reply, -1)))
	}
	for _, restore := range []string{"REPLACE", "FLUSH"} {
		var payload string
		for i := range 6 * names {
			name, function := fmt.Sprint("l", r.IntN(names)), fmt.Sprint("f", r.IntN(3*names))
			source := strings.Replace(libraryWith(function, fmt.Sprint("return ", i%3)), function, name, 1)
			switch r.IntN(8) {
			case 0:
				c.differ("FUNCTION", "DELETE", name)
			case 1, 2:
				c.differ("FUNCTION", "LOAD", source)
			case 3:
				c.compare([]string{"MULTI"}, []string{"FUNCTION", "LOAD", source}, []string{"FUNCTION", "STATS"}, []string{"FCALL", function, "0"}, []string{"EXEC"})
			default:
				c.differ("FUNCTION", "LOAD", "REPLACE", source)
			}
			if c.differ("FCALL", function, "0"); i == 6*names-10 {
				payload = c.ours.bulkOf(t, "FUNCTION", "DUMP")
			}
		}
		c.differ("FUNCTION", "RESTORE", payload, restore)
		if got, want := sources(c.ours), sources(c.theirs); !slices.Equal(got, want) || len(got) <= maxPlainLibraries {
			t.Errorf("the libraries are %q, want %q", got, want)
		}
		c.differ("FUNCTION", "STATS")
		c.differ("FUNCTION", "FLUSH")
		c.ours.check(t, "0", "SPACE.COUNT", access.FunctionSpace)
	}
}
