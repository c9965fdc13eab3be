package pace

import (
	"math"
	"testing"
	"testing/fstest"
	"testing/synctest"
	"time"
)

// The quota is the lowest of the process's cgroup and its ancestors, in either version.
func TestCPUQuota(t *testing.T) {
	for _, x := range []struct {
		cgroup string
		files  map[string]string
		want   float64
	}{
		{"", nil, math.Inf(1)},
		{"0::/\n", map[string]string{"cpu.max": "max 100000\n"}, math.Inf(1)},
		{"0::/\n", map[string]string{"cpu.max": "50000 100000\n"}, 0.5},
		{"0::/pod/app\n", map[string]string{"pod/cpu.max": "25000 100000\n", "pod/app/cpu.max": "300000 100000\n"}, 0.25},
		{"5:memory:/x\n4:cpu,cpuacct:/docker/x\n", map[string]string{"cpu,cpuacct/cpu.cfs_quota_us": "150000\n", "cpu,cpuacct/cpu.cfs_period_us": "100000\n"}, 1.5},
		{"4:cpu:/\n", map[string]string{"cpu/cpu.cfs_quota_us": "-1\n", "cpu/cpu.cfs_period_us": "100000\n"}, math.Inf(1)},
	} {
		root := fstest.MapFS{"proc/self/cgroup": {Data: []byte(x.cgroup)}}
		for name, text := range x.files {
			root["sys/fs/cgroup/"+name] = &fstest.MapFile{Data: []byte(text)}
		}
		if got := cpuQuota(root); got != x.want {
			t.Errorf("%q, %v: %v, want %v", x.cgroup, x.files, got, x.want)
		}
	}
}

// In a container with half a processor, jobs are throttled when that half is in use, and only then.
func TestThrottlingFollowsTheQuota(t *testing.T) {
	for own, times := range map[float64]int{0.1: 0, 0.5: 31} {
		synctest.Test(t, func(t *testing.T) {
			m := busy(60, own)
			m.quota = 0.5
			if got, want := rested(spare(m, nil), 100, timeSlice), time.Duration(100*times)*timeSlice; (got - want).Abs() > timeSlice {
				t.Errorf("with %v processors in use it has slept for %v, want %v", own, got, want)
			}
		})
	}
}
