package capacity

import (
	"context"
	"encoding/json"
	"slices"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/membership"
	"github.com/spacegrid/spacegrid/grid/cluster/internal/slowdisk"
	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/status/meter"
	"github.com/spacegrid/spacegrid/internal/sys/wake"
)

const (
	// diskWatchEvery is the pause between two looks at the disk.
	diskWatchEvery = time.Second
	// diskProbeRest is the pause after a probe that has found nothing wrong, so that disks which are all slow get few
	// extra syncs.
	diskProbeRest = 10 * time.Second
	// recordTime is the timeout for recording a verdict in the control state.
	recordTime = 10 * time.Second
	// metaProbe is the empty record that a probe writes.
	metaProbe = "probe"
)

// diskWatcher records in the control state whether this member's disk is much slower than its peers'. The leaders act on
// that: see control.Successors. It probes only while the log's own syncs are slow, or the disk is recorded as slow, so a
// healthy member writes and sends nothing.
type diskWatcher struct {
	n        *Manager
	detector slowdisk.Detector
	syncs    meter.Times // at the last look
}

// run watches until the member closes.
func (w *diskWatcher) run() {
	for n := w.n; n.Ctx.Err() == nil; {
		n.Sleep(wake.OnBeat(w.look()), nil, nil)
	}
}

// look probes the disks if there is a reason to, and returns the pause until the next look.
func (w *diskWatcher) look() time.Duration {
	n, earlier := w.n, w.syncs
	s := n.Cluster.State()
	slow := control.ExclusionOf(s, n.ID).SlowDisk != 0
	w.syncs = n.cfg.Monitor.Syncs.Read()
	if s.Level < space.LevelOnePhase || !slow && !w.detector.Suspects() && w.syncs.Since(earlier).Mean() < slowdisk.Floor {
		return diskWatchEvery
	}
	probe, err := w.probe(fellowVoters(s, n.ID))
	if err != nil {
		return diskProbeRest // the storage reports its own failure
	}
	switch verdict := w.detector.Observe(slow, probe); {
	case verdict != slow:
		w.record(verdict, probe)
	case !slow && !w.detector.Suspects():
		return diskProbeRest
	}
	return diskWatchEvery
}

// fellowVoters returns the other voters of the groups in which a member has a replica.
func fellowVoters(s *control.State, self control.MemberID) (peers []control.MemberID) {
	for i := range s.Groups {
		if _, holds := s.Groups[i].Replica(self); !holds {
			continue
		}
		for _, r := range s.Groups[i].Replicas {
			if r.Role == control.Voter && r.Member != self && !slices.Contains(peers, r.Member) {
				peers = append(peers, r.Member)
			}
		}
	}
	return peers
}

// probe times a sync here and on the peers at once, so that a disturbance that they share slows all of them.
func (w *diskWatcher) probe(peers []control.MemberID) (slowdisk.Probe, error) {
	p := slowdisk.Probe{Asked: len(peers)}
	var mu sync.Mutex // guards p.Peers
	var wg sync.WaitGroup
	for _, id := range peers {
		wg.Go(func() {
			if took, err := membership.Ask[time.Duration](w.n.Ctx, w.n.Member, id, rpc.CallProbeDisk, nil); err == nil {
				mu.Lock()
				defer mu.Unlock()
				p.Peers = append(p.Peers, took)
			}
		})
	}
	own, err := slowdisk.Measure(w.n.syncProbe)
	wg.Wait()
	p.Own = own
	return p, err
}

func (w *diskWatcher) record(slow bool, p slowdisk.Probe) {
	n := w.n
	ctx, cancel := context.WithTimeout(n.Ctx, recordTime)
	defer cancel()
	switch err := n.DecideOrFail(ctx, &control.SetSlowDisk{Member: n.ID, Incarnation: n.Incarnation, Slow: slow}); {
	case err != nil:
		n.Log.Debug("the state of the disk is not recorded yet", "err", err)
	case slow:
		n.Log.Warn("this member gives up leading, because its disk is much slower than its peers'", "sync", p.Own.Elapsed, "peers", p.Peers)
	default:
		n.Log.Info("the disk is no longer much slower than its peers'", "sync", p.Own.Elapsed, "peers", p.Peers)
	}
}

// syncProbe writes a record to the log's storage, and waits for the disk as an append does.
func (n *Manager) syncProbe() error {
	if n.Logs == nil {
		return nil
	}
	return n.Logs.SetMeta(metaProbe, nil)
}

// maxDiskProbes limits the probes of peers that wait for this member's disk. Further ones fail, and their senders count
// this disk as slow.
const maxDiskProbes = 8

// answerDiskProbe says how long a sync takes here.
func (n *Manager) answerDiskProbe() ([]byte, error) {
	defer n.diskProbes.Add(-1)
	if n.diskProbes.Add(1) > maxDiskProbes {
		return nil, rpc.ErrOverloaded
	}
	began := time.Now()
	if err := n.syncProbe(); err != nil {
		return nil, err
	}
	return json.Marshal(time.Since(began))
}
