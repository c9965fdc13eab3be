package serve

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/spacegrid/spacegrid/grid/cluster"
)

// A number beyond its limit is a usage error that names the flag and the limit.
func TestLimitsAreCheckedAtTheStart(t *testing.T) {
	for flag, most := range map[string]int{"--expect": 256, "--partitions": 4096, "--copies": 5, "--groups": 8, "--resp-per-host": 10_000} {
		for _, n := range []int{-1, most, most + 1} {
			var f Flags
			var c cobra.Command
			f.Register(&c)
			err := errors.Join(c.ParseFlags([]string{fmt.Sprint(flag, "=", n)}), f.complete(f.completeAddresses))
			_, usage := errors.AsType[UsageError](err)
			if n == most && err != nil || n != most && (!usage || !strings.Contains(err.Error(), flag)) || n > most && !strings.HasSuffix(fmt.Sprint(err), fmt.Sprint(most)) {
				t.Errorf("%s %d: %v", flag, n, err)
			}
		}
	}
}

// --max-memory takes a size that a member can run with, or off.
func TestMaxMemoryFlag(t *testing.T) {
	const refused = -1
	for text, want := range map[string]int64{"4GiB": 4 << 30, "134217728": 128 << 20, "off": 0, "0": refused, "127MiB": refused, "much": refused} {
		var f memoryFlag
		if err := f.Set(text); (err != nil) != (want == refused) || err == nil && f.bytes != want {
			t.Errorf("%s: %d bytes, %v", text, f.bytes, err)
		}
	}
}

// --groups takes a number or the name of a policy, and shows what it was given. The numbers that stand for
// policies in a Config are refused.
func TestGroupsFlag(t *testing.T) {
	const refused = -1
	for text, want := range map[string]int{
		"2": 2, "memory": 0, "-4": refused, "fewest": cluster.GroupsFewest, "prefer-one": cluster.GroupsPreferOne, "auto": cluster.GroupsAuto, "-2": refused, "few": refused,
	} {
		var f Flags
		var c cobra.Command
		f.Register(&c)
		err := errors.Join(c.ParseFlags([]string{"--groups=" + text}), f.complete(f.completeAddresses))
		if (err != nil) != (want == refused) || err == nil && (f.Config.Groups != want || f.groups.String() != text) {
			t.Errorf("%s: %d, shown as %s: %v", text, f.Config.Groups, &f.groups, err)
		}
	}
}
