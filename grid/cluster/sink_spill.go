package cluster

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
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

// openSpill makes room on disk for changes that wait for sinks.
func (n *Node) openSpill() (err error) {
	if n.cfg.Dir == "" || n.cfg.SpillBytes < 0 {
		return nil
	}
	n.spill, err = spill.Open(spill.Config{
		Dir: filepath.Join(n.cfg.Dir, "spill"), FS: n.cfg.Logs.FS, MaxBytes: n.cfg.SpillBytes, OnFatal: n.cfg.Logs.OnFatal,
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

func (n *Node) backlogLimit() int64 { return cmp.Or(n.cfg.BacklogBytes, DefaultBacklogBytes) }

// spillLogs keeps what the changelogs take of memory within bounds, as long as the disk
// has room. It is the only one to spill changelogs of partitions that are in use.
func (n *Node) spillLogs() {
	full := false
	for backoff.Pause(n.ctx, wake.OnBeat(spillEvery)) {
		logs, memory := n.changelogs()
		if memory < n.backlogLimit()/8*spillFrom {
			continue
		}
		excess := float64(memory-n.backlogLimit()/8*spillTo) / float64(memory)
		err := n.spillEach(logs, func(log *space.Changelog) int64 { return int64(excess * float64(log.Memory())) })
		if err != nil && !full {
			n.log.Warn("changes that wait for sinks stay in memory", "bytes", memory, "on_disk", n.spill.Bytes(), "err", err)
		}
		full = err != nil
	}
}

// spillEach moves the oldest changes of changelogs to disk, of each so many bytes. They
// share a file: sinks come to changes of one time at about the same time.
func (n *Node) spillEach(logs []*space.Changelog, bytes func(*space.Changelog) int64) error {
	file := n.spill.Begin()
	for _, log := range logs {
		if _, err := log.Spill(bytes(log), file.Keep); err != nil {
			return errors.Join(err, file.Close())
		}
	}
	return file.Close()
}

// spillRestored does that while a partition is read from a snapshot, whose changes may
// be more than memory has room for.
func (n *Node) spillRestored(log *space.Changelog) {
	share := n.backlogLimit() / 8 * spillTo / int64(max(1, len(n.control.State().Table)))
	if n.spill == nil || log.Memory() < 2*share {
		return
	}
	// What finds no room on disk stays in memory, and spillLogs says so.
	_ = n.spillEach([]*space.Changelog{log}, func(log *space.Changelog) int64 { return log.Memory() - share })
}
