package capacity

import (
	"runtime"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/internal/status/overview"
	"github.com/spacegrid/spacegrid/internal/sys/budget"
	"github.com/spacegrid/spacegrid/internal/sys/wake"
)

const (
	// measureEvery is how often a member measures its memory and disk, and measureHighEvery how often once either
	// is at budget.High. What is written in between has to fit above the marks.
	measureEvery     = 100 * time.Millisecond
	measureHighEvery = 20 * time.Millisecond
	// A member that is short of memory collects garbage at most every collectEvery, and then rests collectRest times
	// as long as that took.
	collectEvery = time.Second
	collectRest  = 10
	// collectAfterLeaving is for how long it also does so once a partition has left, whose last readers end meanwhile.
	collectAfterLeaving = 2 * collectEvery
)

// pressureMonitor measures this member's memory and disk, and publishes their levels. It runs on one goroutine.
type pressureMonitor struct {
	n      *Manager
	own    pressure
	sender pressureSender

	// The live heap is only known after a collection, and an idle process starts none. So the monitor asks for one
	// before it refuses writes, and from then on regularly, to see deletes.
	collect   chan struct{}             // capacity 1
	hurry     chan struct{}             // ends the rest after a collection; capacity 1
	collected atomic.Pointer[time.Time] // when the last collection that it asked for began
	fullSince time.Time                 // since when memory measures at budget.Full or above; zero if it does not
	corrected time.Time                 // when the room for caches has last had feedback
	hosted    int                       // partitions, at the last measurement
	left      time.Time                 // when that number has last fallen
}

// startPressureMonitor starts the goroutines of a member that has a limit. It measures once before it returns.
func (n *Manager) startPressureMonitor() {
	if n.cfg.MaxMemory <= 0 && n.Logs == nil {
		return
	}
	m := &pressureMonitor{
		n: n, own: pressure{Member: n.ID}, sender: pressureSender{n: n, peers: map[control.MemberID]*sentPressure{}},
		collect: make(chan struct{}, 1), hurry: make(chan struct{}, 1),
	}
	m.collected.Store(new(time.Time))
	r := &spaceReclaimer{n: n, due: make(chan struct{}, 1)}
	m.measure(r)
	n.wg.Go(m.collectGarbage)
	n.wg.Go(r.run)
	n.wg.Go(func() {
		for n.Ctx.Err() == nil {
			every := wake.OnBeat(measureEvery)
			if m.own.level() > budget.Normal {
				every = measureHighEvery
			}
			n.Sleep(every, nil, nil)
			m.measure(r)
		}
	})
}

func (m *pressureMonitor) measure(r *spaceReclaimer) {
	n, was := m.n, m.own
	limits := overview.Limits{MaxMemory: n.cfg.MaxMemory}
	if limits.MaxMemory > 0 {
		limits.NeededMemory, m.own.Memory = m.measureMemory()
		n.cfg.Monitor.Limits.Scripts.SetStrict(m.own.Memory >= budget.Full)
	}
	if disk, known := n.MeasureDisk(); known {
		limits.DiskReserve, m.own.Disk = disk.Mark(), disk.Level(was.Disk)
		r.keepBallast(disk)
	}
	m.measureCacheRoom(was.Memory)
	limits.Memory, limits.Disk = m.own.Memory, m.own.Disk
	n.cfg.Monitor.Limits.Publish(limits)
	if m.own != was {
		n.pressures.set(m.own)
	}
	switch short := m.own.level() >= budget.Full; {
	case short && was.level() < budget.Full:
		n.Log.Warn("writes that add data are refused", "reason", m.own.refusal(), "needed_memory", limits.NeededMemory,
			"max_memory", limits.MaxMemory, "disk_reserve", limits.DiskReserve)
	case !short && was.level() >= budget.Full:
		n.Log.Info("this member has room for writes again")
	}
	m.sender.send(n.Ctx, m.own)
	if m.own.Disk >= budget.High || m.own.Memory >= budget.Full {
		wake.Signal(r.due)
	}
	if m.own.Memory >= budget.High {
		n.node.Spill()
	}
}

// measureCacheRoom updates the room for caches. was is the level of memory at the last measurement.
func (m *pressureMonitor) measureCacheRoom(was budget.Level) {
	e := &m.n.Evictor
	if time.Since(m.corrected) >= correctEvery || m.own.Memory >= budget.Full && was < budget.Full {
		m.corrected = time.Now()
		e.correctRoom(e.spaces(), m.own.Memory)
	}
	room := e.measureRoom(e.spaces())
	switch {
	case room > 0 && m.own.CacheRoom == 0:
		m.n.Log.Warn("caches evict below their limits, because this member cannot hold them; lower the limits, or raise --max-memory",
			"bytes_for_all_caches", room, "max_memory", m.n.cfg.MaxMemory)
	case room == 0 && m.own.CacheRoom > 0:
		m.n.Log.Info("this member has room for the limits of all caches again")
	}
	m.own.CacheRoom = room
}

func (m *pressureMonitor) measureMemory() (needed int64, level budget.Level) {
	m.collectAfterMoves()
	collected := *m.collected.Load()
	needed = m.n.neededMemory()
	if level = budget.MemoryLevelWithPending(m.n.cfg.MaxMemory, needed, m.n.node.PendingBytes(), m.own.Memory); level < budget.Full {
		m.fullSince = time.Time{}
		return needed, level
	}
	if m.fullSince.IsZero() {
		m.fullSince = time.Now()
	}
	wake.Signal(m.collect)
	if time.Since(m.fullSince) < cachePatience && time.Since(collected) > collectEvery/2 && m.n.Evictor.spaces().cacheLimits() > 0 {
		wake.Signal(m.hurry) // writes to caches wait for the next reading
	}
	// A collection under load also counts what was allocated while it ran, so one reading may be too high.
	confirmed := !collected.Before(m.fullSince) || time.Since(collected) < collectEvery
	if level == budget.Full && m.own.Memory < budget.Full && !confirmed && time.Since(m.fullSince) < collectEvery {
		return needed, budget.High
	}
	return needed, level
}

// collectAfterMoves asks for collections when partitions have left. Until then the member seems as full as before, and is given
// no other data.
func (m *pressureMonitor) collectAfterMoves() {
	hosted := 0
	for h := range m.n.cfg.Groups {
		hosted += len(h.FSM.All())
	}
	if hosted < m.hosted {
		m.left = time.Now()
	}
	m.hosted = hosted
	if time.Since(m.left) < collectAfterLeaving {
		wake.Signal(m.collect)
	}
}

func (m *pressureMonitor) collectGarbage() {
	n := m.n
	for {
		select {
		case <-m.collect:
		case <-n.Ctx.Done():
			return
		}
		began := time.Now()
		if n.cfg.NeededMemory == nil {
			runtime.GC()
		}
		m.collected.Store(&began)
		n.Sleep(max(collectEvery, collectRest*time.Since(began)), m.hurry, nil)
	}
}

// neededMemory returns the bytes that count against Config.MaxMemory.
func (n *Manager) neededMemory() int64 {
	switch {
	case n.cfg.NeededMemory != nil:
		return n.cfg.NeededMemory()
	case n.Logs == nil:
		return budget.Needed()
	}
	return budget.Needed() + n.cfg.Sizes.OffHeap()
}

// MeasureDisk returns the state of the data directory's file system, if there is one and it tells.
func (n *Manager) MeasureDisk() (disk budget.Disk, known bool) {
	if n.Logs == nil {
		return disk, false
	}
	free, total := n.cfg.Room()
	disk = budget.Disk{Free: int64(free), Reserve: n.cfg.Sizes.Reserve}
	for h := range n.cfg.Groups {
		if h.DurableLog {
			disk.Snapshots += h.Raft.SnapshotRoom()
		}
	}
	return disk, total > 0
}

// MemoryUse measures this member's memory.
func (n *Manager) MemoryUse() control.MemoryUse {
	return control.MemoryUse{Needed: n.neededMemory(), Limit: n.cfg.MaxMemory}
}

// MemoryLevelWith returns the level that so many bytes more would bring this member to.
func (n *Manager) MemoryLevelWith(bytes int64) budget.Level {
	return budget.MemoryLevel(n.cfg.MaxMemory, n.neededMemory()+bytes, budget.Normal)
}

// LacksMemoryFor reports whether so many bytes more would bring this member to budget.Full.
func (n *Manager) LacksMemoryFor(bytes int64) bool {
	return n.cfg.MaxMemory > 0 && n.MemoryLevelWith(bytes) >= budget.Full
}
