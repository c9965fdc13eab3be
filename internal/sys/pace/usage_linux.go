package pace

import (
	"fmt"
	"io"
	"os"
	"time"
)

// tick is the unit of /proc/stat, on every architecture that Go runs on.
const tick = 10 * time.Millisecond

func readUsage() cpuUsage {
	u := cpuUsage{idle: -1, own: ProcessTime()}
	if f, err := os.Open("/proc/stat"); err == nil {
		defer f.Close()
		u.idle = idleOf(f)
	}
	return u
}

// idleOf returns the available processor time from the first line of /proc/stat: the sum of nice,
// idle and iowait. It is negative if the line has no usable data, as in some sandboxes.
func idleOf(stat io.Reader) time.Duration {
	var line [128]byte
	n, _ := stat.Read(line[:]) // too little does not parse
	var user, nice, system, idle, iowait int64
	if _, err := fmt.Sscanf(string(line[:n]), "cpu %d %d %d %d %d", &user, &nice, &system, &idle, &iowait); err != nil || idle == 0 {
		return -1
	}
	return time.Duration(nice+idle+iowait) * tick
}
