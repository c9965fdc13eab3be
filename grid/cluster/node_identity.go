package cluster

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/replica"
	"github.com/spacegrid/spacegrid/internal/status/recovery"
)

const (
	// formerWait is how long a fresh member waits for peers that it can ask for its previous
	// incarnation. Peers that it has not seen by then report it later: see learnIncarnation.
	formerWait = time.Second
	// nextLife is the minimum gap between two incarnations of a member. The gap is for its
	// replicas, which count up from the member's incarnation by one for each bootstrap.
	nextLife = 1 << 20
)

// memberIdentity says which member this process is, and which incarnation of it. It is set while
// the member opens and does not change afterwards.
type memberIdentity struct {
	*nodeEnv

	disk *memberStorage

	name        MemberID
	incarnation uint64           // of the member's partition replicas
	controlID   replica.ServerID // of its control group replica, which may be on disk when the others are not
	boot        uint64           // counts the starts with this data directory, from 1
	fresh       bool             // no partition logs survive from an earlier start
	aside       string           // where damaged logs were moved to; "" if there were none
	outranked   sync.Once        // stops the member when its incarnation turns out to be too low
}

// identify determines the name, incarnation and boot count, and persists them. State that lives
// only in memory takes its incarnation from the wall clock, which makes it greater than all earlier
// ones unless the clock was set back. outlive handles that case.
func (id *memberIdentity) identify() error {
	fresh := uint64(id.cfg.Wall().UnixNano())
	id.name, id.incarnation, id.boot = id.cfg.Name, fresh, 1
	control := fresh
	id.fresh = true
	if id.disk.storage != nil {
		kept, err := id.disk.meta(metaName)
		if err != nil {
			return err
		}
		if id.name == "" {
			id.name = MemberID(kept)
		}
		if id.name == "" {
			// The store outlasts the logs, and a cold start waits for the names in the stores. If it cannot be
			// read, the cold start reports that.
			store, _ := id.stored(id.ctx)
			id.name = store.Owner
		}
		if len(kept) > 0 && string(kept) != string(id.name) {
			return fmt.Errorf("cluster: the directory %s belongs to member %q, not %q (use that name, or another directory)", id.cfg.Dir, kept, id.name)
		}
		if control, err = id.disk.keptNumber(metaIncarnation, fresh); err != nil {
			return err
		}
		if control, err = id.renewed(control); err != nil {
			return err
		}
		boot, err := id.disk.keptNumber(metaBoot, 0)
		if err != nil {
			return err
		}
		id.boot, id.fresh = boot+1, len(kept) == 0 || id.cfg.Durability != Disk
		if id.aside, err = replica.Aside(id.disk.logs(), id.cfg.Dir); err != nil {
			return err
		}
	}
	if id.name == "" {
		id.name = MemberID("m" + strconv.FormatUint(rand.Uint64()>>32|1<<32, 36))
	}
	if err := CheckMemberID(id.name); err != nil {
		return err
	}
	if id.cfg.Durability == Disk {
		id.incarnation = control
	}
	id.log = id.log.With("member", string(id.name))
	return id.persistIdentity(control)
}

// renewed returns the incarnation recorded under metaNext if it is greater than kept, and kept
// otherwise. In the first case it drops the previous incarnation's logs. That is safe because the
// record is only written while the member has no state, or after its replicas were rebuilt
// elsewhere.
func (id *memberIdentity) renewed(kept uint64) (uint64, error) {
	next, err := id.disk.keptNumber(metaNext, 0)
	if err != nil || next <= kept {
		return kept, err
	}
	groups, err := id.disk.storage.Groups()
	for _, g := range append(groups, uint32(ControlGroup)) {
		err = errors.Join(err, id.disk.storage.DropGroup(g), replica.RemoveSnapshots(id.disk.snapshots(GroupID(g))))
	}
	return next, err
}

// persistIdentity sets controlID to the given incarnation, and writes the identity to disk if the
// member has storage.
func (id *memberIdentity) persistIdentity(control uint64) error {
	id.controlID = replica.ServerID{Member: string(id.name), Incarnation: control}
	if id.disk.storage == nil {
		return nil
	}
	// The name is written last, because it marks the directory as used.
	return errors.Join(
		id.disk.storage.SetMeta(metaIncarnation, binary.AppendUvarint(nil, control)),
		id.disk.storage.SetMeta(metaBoot, binary.AppendUvarint(nil, id.boot)),
		id.disk.storage.SetMeta(metaName, []byte(id.name)),
	)
}

// outlive raises a fresh member's incarnation above any that its reachable peers know for it.
// Otherwise a clock that was set back would give it a lower one, which they would reject forever.
func (n *localNode) outlive() error {
	if !n.fresh || n.gossip == nil || len(n.cfg.Seeds) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(n.ctx, formerWait)
	defer cancel()
	select {
	case <-n.gossip.Joined():
	case <-ctx.Done():
	}
	former := n.formerIncarnation(ctx)
	if former < n.incarnation {
		return nil
	}
	return errors.Join(n.supersede(former), n.announce())
}

// supersede moves to an incarnation above former and persists it.
func (id *memberIdentity) supersede(former uint64) error {
	id.log.Warn("others know of an earlier life of this member that the clock puts after this one", "incarnation", former)
	control := id.controlID.Incarnation
	if control == id.incarnation {
		control = former + nextLife
	}
	id.incarnation = former + nextLife
	return id.persistIdentity(control)
}

// formerIncarnation asks every reachable member of a cluster which incarnation it knows for this
// member, and returns the greatest.
func (n *localNode) formerIncarnation(ctx context.Context) uint64 {
	var mu sync.Mutex
	var greatest uint64
	var wg sync.WaitGroup
	for _, p := range n.peers() {
		if p.Member == n.name || p.Flags&FlagAdmitted == 0 {
			continue
		}
		wg.Go(func() {
			answer, err := n.probe(ctx, p.Member, probeRequest{Asker: n.name})
			if err != nil {
				return // Another peer may know, and the member that admits this one reports it too.
			}
			mu.Lock()
			defer mu.Unlock()
			greatest = max(greatest, answer.Former)
		})
	}
	wg.Wait()
	return greatest
}

// learnIncarnation handles the incarnation that the admitting member knows for this one. If this
// member is fresh, blank and has a lower incarnation, it stops, and takes a greater one at its next
// start.
func (id *memberIdentity) learnIncarnation(known uint64, blank func() bool) {
	if !id.fresh || known <= id.incarnation || !blank() {
		return
	}
	id.outranked.Do(func() {
		err := recovery.ErrIncarnation
		if id.disk.storage != nil && id.cfg.Durability == Disk {
			err = errors.Join(err, id.disk.storage.SetMeta(metaNext, binary.AppendUvarint(nil, known+nextLife)))
		}
		id.log.Error("this member must be started again", "err", err, "known", known)
		if id.cfg.Logs.OnFatal != nil {
			id.cfg.Logs.OnFatal(err)
			return
		}
		// Close waits for the request that is being handled, so it must run on another goroutine.
		go func() { _ = id.shutdown() }()
	})
}

// checkLostLogs returns an error if this member must not help form a cluster because its logs were
// damaged. They may have held acknowledged writes that exist nowhere else.
func (id *memberIdentity) checkLostLogs() error {
	if id.aside == "" || id.disk.acceptsLoss() {
		return nil
	}
	return fmt.Errorf("%w: the logs of this member were damaged and are in %s: it waits for a majority of its cluster "+
		"(start the others, or restore that directory, or accept the loss of what the stores lack: AcceptLoss, --accept-loss)", ErrDamaged, id.aside)
}
