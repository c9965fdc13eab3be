package pace

import (
	"fmt"
	"io/fs"
	"math"
	"path"
	"slices"
	"strings"
)

// cpuQuota returns how many processors the cgroups of this process allow it, or +Inf. GOMAXPROCS
// follows the quota too, but is rounded up and never below 2.
func cpuQuota(root fs.FS) float64 {
	read := func(name string) string {
		text, _ := fs.ReadFile(root, name) // a missing file sets no limit
		return strings.TrimSpace(string(text))
	}
	least := math.Inf(1)
	for line := range strings.Lines(read("proc/self/cgroup")) {
		_, rest, _ := strings.Cut(strings.TrimSpace(line), ":")
		controllers, group, _ := strings.Cut(rest, ":")
		if controllers != "" && !slices.Contains(strings.Split(controllers, ","), "cpu") {
			continue
		}
		// Every ancestor limits the group, and a container may have its own group mounted as the root.
		for group = path.Join("/", group); ; group = path.Dir(group) {
			dir := path.Join("sys/fs/cgroup", controllers, group)
			limit := read(dir + "/cpu.max")
			if controllers != "" { // cgroup v1
				limit = read(dir+"/cpu.cfs_quota_us") + " " + read(dir+"/cpu.cfs_period_us")
			}
			var quota, period int64
			if _, err := fmt.Sscan(limit, &quota, &period); err == nil && quota > 0 && period > 0 {
				least = min(least, float64(quota)/float64(period))
			}
			if group == "/" {
				break
			}
		}
	}
	return least
}
