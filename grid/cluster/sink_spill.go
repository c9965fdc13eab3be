package cluster

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/backoff"
	"github.com/spacegrid/spacegrid/internal/spill"
	"github.com/spacegrid/spacegrid/internal/wake"
)

const (
	// spillEvery is how often a member looks at what its changelogs take of memory.
	spillEvery = 250 * time.Millisecond
	// When that is spillFrom eighths of NodeConfig.BacklogBytes, the oldest changes go to
	// disk until it is spillTo eighths: more than retention alone comes to, and well
	// before writes are held back.
	spillFrom, spillTo = 6, 4
)

// changeBacklog bounds the memory used by changes that required sinks have not committed yet. The
// oldest changes spill to disk first. If that is not enough, leaders apply backpressure to writes:
// see backpressureState.
type changeBacklog struct {
	*nodeEnv

	state    func() *State
	listLogs func() (logs []*space.Changelog, memory int64) // of all partitions on this member

	backlog atomic.Int64  // estimated bytes of memory used by all changelogs
	spill   *spill.Folder // nil if changes stay in memory
}

// openSpill makes room on disk for changes that wait for sinks.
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

// changelogs returns those of the partitions here, and what they take of memory.
func (n *Node) changelogs() (logs []*space.Changelog, memory int64) {
	for i := range n.groups {
		if h := n.groups[i].Load(); h != nil {
			for _, p := range h.fsm.all() {
				logs = append(logs, p.Changelog())
				memory += p.Changelog().Memory()
			}
		}
	}
	return logs, memory
}

func (b *changeBacklog) backlogLimit() int64 { return cmp.Or(b.cfg.BacklogBytes, DefaultBacklogBytes) }

// spillLogs keeps what the changelogs take of memory within bounds, as long as the disk
// has room. It is the only one to spill changelogs of partitions that are in use.
func (b *changeBacklog) spillLogs() {
	full := false
	for backoff.Pause(b.ctx, wake.OnBeat(spillEvery)) {
		logs, memory := b.listLogs()
		if memory < b.backlogLimit()/8*spillFrom {
			continue
		}
		excess := float64(memory-b.backlogLimit()/8*spillTo) / float64(memory)
		err := b.spillEach(logs, func(log *space.Changelog) int64 { return int64(excess * float64(log.Memory())) })
		if err != nil && !full {
			b.log.Warn("changes that wait for sinks stay in memory", "bytes", memory, "on_disk", b.spill.Bytes(), "err", err)
		}
		full = err != nil
	}
}

// spillEach moves the oldest changes of changelogs to disk, of each so many bytes. They
// share a file: sinks come to changes of one time at about the same time.
func (b *changeBacklog) spillEach(logs []*space.Changelog, bytes func(*space.Changelog) int64) error {
	file := b.spill.Begin()
	for _, log := range logs {
		if _, err := log.Spill(bytes(log), file.Keep); err != nil {
			return errors.Join(err, file.Close())
		}
	}
	return file.Close()
}

// spillRestored does that while a partition is read from a snapshot, whose changes may
// be more than memory has room for.
func (b *changeBacklog) spillRestored(log *space.Changelog) {
	share := b.backlogLimit() / 8 * spillTo / int64(max(1, len(b.state().Table)))
	if b.spill == nil || log.Memory() < 2*share {
		return
	}
	// What finds no room on disk stays in memory, and spillLogs says so.
	_ = b.spillEach([]*space.Changelog{log}, func(log *space.Changelog) int64 { return log.Memory() - share })
}
