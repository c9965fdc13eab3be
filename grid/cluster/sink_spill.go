package cluster

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/membership"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/disk/spill"
	"github.com/spacegrid/spacegrid/internal/sys/budget"
	"github.com/spacegrid/spacegrid/internal/sys/wake"
)

const (
	// spillEvery is how often a member checks the memory use of its changelogs. While its memory is at
	// budget.High or above, the pressure monitor also triggers a check after each measurement.
	spillEvery = 250 * time.Millisecond
	// Spilling starts at spillFrom eighths of NodeConfig.BacklogBytes, and moves the oldest changes
	// to disk until spillTo eighths remain. That is more than retention alone keeps, and well below
	// the point where backpressure starts.
	spillFrom, spillTo = 6, 4
	// At budget.Critical, these marks apply instead. A replica that catches up cannot refuse the commands of
	// its log, and its changelogs are the only memory that it can free.
	criticalSpillFrom, criticalSpillTo = 2, 1
)

// changeBacklog bounds the memory used by changes that required sinks have not committed yet. The
// oldest changes spill to disk first. If that is not enough, leaders apply backpressure to writes:
// see backpressureState.
type changeBacklog struct {
	member   *membership.Member
	cfg      *NodeConfig
	state    func() *State
	listLogs func() (logs []*space.Changelog, memory int64) // of all partitions on this member
	// listBacklogs lists those among them that are the backlogs of single sinks.
	listBacklogs func() (logs []*space.Changelog, memory int64)
	memoryLevel  func() budget.Level // of this member, as last measured
	measureDisk  func() (disk budget.Disk, known bool)

	backlog atomic.Int64  // estimated bytes of memory used by all changelogs
	spill   *spill.Folder // nil if changes stay in memory

	spillDue chan struct{} // capacity 1; starts a check before spillEvery has passed
}

// openSpill opens the spill directory, unless there is no data directory or spilling is disabled.
func (b *changeBacklog) openSpill() (err error) {
	if b.cfg.Dir == "" || b.cfg.SpillBytes < 0 {
		return nil
	}
	b.spill, err = spill.Open(spill.Config{
		Dir: filepath.Join(b.cfg.Dir, "spill"), FS: b.cfg.Logs.FS, MaxBytes: b.cfg.SpillBytes, OnFatal: b.cfg.Logs.OnFatal,
	})
	if err != nil {
		return fmt.Errorf("cluster: %w", err)
	}
	return nil
}

// changelogs returns the changelogs of all partitions on this member and the backlogs of their sinks, and
// their memory use in bytes.
func (n *localNode) changelogs() (logs []*space.Changelog, memory int64) {
	logs, memory = n.sinkBacklogs()
	for i := range n.groups {
		if h := n.groups[i].Load(); h != nil {
			for _, p := range h.FSM.All() {
				logs = append(logs, p.Changelog())
				memory += p.Changelog().Memory()
			}
		}
	}
	return logs, memory
}

func (b *changeBacklog) backlogLimit() int64 { return cmp.Or(b.cfg.BacklogBytes, DefaultBacklogBytes) }

// spillMarks returns the bytes of changelogs in memory at which spilling starts and stops.
func (b *changeBacklog) spillMarks() (from, to int64) {
	eighth := b.backlogLimit() / 8
	if b.memoryLevel() >= budget.Critical {
		return eighth * criticalSpillFrom, eighth * criticalSpillTo
	}
	return eighth * spillFrom, eighth * spillTo
}

// spillLogs keeps the changelogs' memory use within bounds while the disk has space. It is the only
// goroutine that spills the changelogs of partitions in use.
func (b *changeBacklog) spillLogs() {
	full := false
	for {
		if b.member.Sleep(wake.OnBeat(spillEvery), b.spillDue, nil); b.member.Ctx.Err() != nil {
			return
		}
		from, to := b.spillMarks()
		logs, memory := b.listLogs()
		if memory < from {
			continue
		}
		over := memory - to
		excess := float64(over) / float64(memory)
		// Changes that are about to be trimmed would take disk space for as long as the rest of their file.
		if backlogs, held := b.listBacklogs(); held >= over {
			logs, excess = backlogs, float64(over)/float64(held)
		}
		err := spill.ErrFull
		if b.diskHolds(over) {
			err = b.spillEach(logs, func(log *space.Changelog) int64 { return int64(excess * float64(log.Memory())) })
		}
		if err != nil && !full {
			b.member.Log.Warn("changes that wait for sinks stay in memory", "bytes", memory, "on_disk", b.spill.Bytes(), "err", err)
		}
		full = err != nil
	}
}

// diskHolds reports whether so many bytes more may spill. What does not spill causes backpressure on the spaces of the sink,
// whereas a full disk would refuse the writes to all spaces. The backlog can still fill its memory after the last spill, so
// that counts too. A member whose memory is critical needs the memory more urgently than the disk.
func (b *changeBacklog) diskHolds(bytes int64) bool {
	disk, known := b.measureDisk()
	return !known || b.memoryLevel() >= budget.Critical || disk.HoldsBacklog(b.spill.Bytes()+bytes+b.backlogLimit())
}

// spillEach moves the oldest bytes(log) bytes of each changelog to disk. They share one file,
// because sinks consume changes of similar age at about the same time.
func (b *changeBacklog) spillEach(logs []*space.Changelog, bytes func(*space.Changelog) int64) error {
	file := b.spill.Begin()
	for _, log := range logs {
		if _, err := log.Spill(bytes(log), file.Keep); err != nil {
			return errors.Join(err, file.Close())
		}
	}
	return file.Close()
}

// spillRestored spills a changelog while its partition is restored from a snapshot, whose changes
// may not fit in memory.
func (b *changeBacklog) spillRestored(log *space.Changelog) {
	share := b.backlogLimit() / 8 * spillTo / int64(max(1, len(b.state().Table)))
	if b.spill == nil || log.Memory() < 2*share {
		return
	}
	// Changes that do not fit on disk stay in memory, and spillLogs logs a warning.
	_ = b.spillEach([]*space.Changelog{log}, func(log *space.Changelog) int64 { return log.Memory() - share })
}
