package serve

import "github.com/spacegrid/spacegrid/grid/cluster"

// maxRESPConns is the limit of the Redis port for all hosts together.
const maxRESPConns = 10_000

// checkLimits rejects numbers that are out of range. Zero stands for a flag's default.
func (f *Flags) checkLimits() error {
	for _, x := range []struct {
		flag        string
		value, most int
	}{
		{"expect", f.Config.Expect, cluster.MaxMembers},
		{"partitions", f.Config.Partitions, cluster.MaxPartitions},
		{"copies", f.Config.Copies, cluster.MaxCopies},
		{"groups", f.groups.number(), cluster.MaxGroups},
		{"resp-per-host", f.respPerHost, maxRESPConns},
	} {
		if x.value < 0 || x.value > x.most {
			return usagef("--%s %d is out of range: use 1 to %d", x.flag, x.value, x.most)
		}
	}
	return nil
}
