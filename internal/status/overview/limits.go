package overview

import (
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/dustin/go-humanize"

	"github.com/spacegrid/spacegrid/internal/sys/budget"
)

// Limits is how near a member is to the limits at which writes are refused. Sizes are in bytes.
type Limits struct {
	MaxMemory    int64 `json:"max_memory,omitempty"` // 0: no limit
	NeededMemory int64 `json:"needed_memory,omitempty"`
	// DiskReserve is the free space that writes must leave; 0 without a data directory.
	DiskReserve int64        `json:"disk_reserve,omitempty"`
	Memory      budget.Level `json:"memory_level,omitempty"`
	Disk        budget.Level `json:"disk_level,omitempty"`
	// Refused counts the commands that this member has refused since its start, for its own limits or another's.
	Refused uint64 `json:"refused,omitempty"`
}

// LimitMeter holds a member's current Limits. All methods may be called concurrently.
type LimitMeter struct {
	Refused atomic.Uint64
	// Scripts is the memory that the running scripts of all ports share. It is nil without a memory limit, and set
	// before the member opens.
	Scripts *budget.Pool

	mu     sync.Mutex
	latest Limits
}

// Publish records a measurement.
func (m *LimitMeter) Publish(l Limits) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.latest = l
}

// Read returns the latest measurement.
func (m *LimitMeter) Read() Limits {
	m.mu.Lock()
	defer m.mu.Unlock()
	l := m.latest
	l.Refused = m.Refused.Load()
	return l
}

// limits returns those of the member, which are zero if it does not answer or runs an older release.
func (m *Member) limits() Limits {
	if m.sample == nil {
		return Limits{}
	}
	return m.sample.Limits
}

func writesRefused(v *View, m *Member) Alarm {
	const means = "writes that add data to its partitions are refused. Reads and deletes go on."
	switch l := m.limits(); {
	case l.Memory >= budget.Full:
		return Alarm{
			Says:    fmt.Sprintf("%s needs %s of memory and its limit is %s: %s", m.Name, sizeText(l.NeededMemory), sizeText(l.MaxMemory), means),
			Do:      "Delete entries, add members, or restart it with a higher --max-memory. Writes resume by themselves. Then check:",
			Command: v.command("status"),
		}
	case l.Disk >= budget.Full && m.Disk != nil:
		return v.withBacklog(m.Disk, Alarm{
			Says:    fmt.Sprintf("The disk of %s has %s free and must keep %s: %s", m.Name, humanize.IBytes(m.Disk.Free), sizeText(l.DiskReserve), means),
			Do:      "Delete entries, add members, or free or enlarge the disk. Writes resume by themselves. Then check:",
			Command: v.command("status"),
		})
	}
	return Alarm{}
}

// A sink is named in the alarms of a disk once its backlog is 1/largeBacklog of that disk. With the snapshots, that takes an eighth.
const largeBacklog = 32

// withBacklog adds the sink with the largest backlog to the alarm of a disk, if that is large. Deleting entries would only add to it.
func (v *View) withBacklog(disk *Disk, a Alarm) Alarm {
	var largest *Sink
	for i := range v.Sinks {
		if s := &v.Sinks[i]; s.Required && s.Kind != kindStore && (largest == nil || s.BacklogBytes > largest.BacklogBytes) {
			largest = s
		}
	}
	if largest == nil || largest.BacklogBytes <= disk.Total/largeBacklog {
		return a
	}
	a.Says += fmt.Sprintf(" Sink %s has a backlog of %s, which takes about four times as much of the disk.", largest.Name, humanize.IBytes(largest.BacklogBytes))
	a.Do = "Bring that sink back, or enlarge the disk. Then wait until it has caught up:"
	a.Command = v.command("pump flush " + shellWord(largest.Name))
	return a
}

func sizeText(bytes int64) string { return humanize.IBytes(uint64(max(bytes, 0))) }
