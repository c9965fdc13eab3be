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

	"github.com/spacegrid/spacegrid/grid/replica"
)

const (
	// formerWait is how long a member that knows nothing of an earlier life waits
	// for others to ask. Those that it does not see by then tell it later.
	formerWait = time.Second
	// nextLife is how far apart the incarnations of two lives are at least. Its
	// replicas count on from a member's incarnation, one for each bootstrap.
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

// identify settles name, incarnation and boot, and keeps them. What is in memory
// gets an incarnation that no earlier life can have had, as far as the clock of
// this host tells; see outlive.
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
		if len(kept) > 0 && string(kept) != string(id.name) {
			return fmt.Errorf("cluster: the folder %s belongs to member %q, not %q (give it its name, or another folder)", id.cfg.Dir, kept, id.name)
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

// renewed returns the incarnation that this member has made a note of, if it is above kept.
// The logs of the life before are dropped: it was told while it had nothing, or after the
// others had made its copies anew.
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

// persistIdentity makes the identity durable, and the control incarnation part of it.
func (id *memberIdentity) persistIdentity(control uint64) error {
	id.controlID = replica.ServerID{Member: string(id.name), Incarnation: control}
	if id.disk.storage == nil {
		return nil
	}
	// The name comes last: with it the folder is one that has been used.
	return errors.Join(
		id.disk.storage.SetMeta(metaIncarnation, binary.AppendUvarint(nil, control)),
		id.disk.storage.SetMeta(metaBoot, binary.AppendUvarint(nil, id.boot)),
		id.disk.storage.SetMeta(metaName, []byte(id.name)),
	)
}

// outlive gives a member that has no memory of an earlier life an incarnation above
// all that the others in sight know of it. A clock that was set back would give it
// a lower one, which they refuse for ever.
func (n *Node) outlive() error {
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
	return errors.Join(n.supersede(former), n.gossip.UpdateMeta(n.describe()))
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

// formerIncarnation asks every member of a cluster in sight which incarnation of this member
// it knows, and returns the greatest.
func (n *Node) formerIncarnation(ctx context.Context) uint64 {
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
				return // Somebody else may know; who admits this member tells it too.
			}
			mu.Lock()
			defer mu.Unlock()
			greatest = max(greatest, answer.Former)
		})
	}
	wg.Wait()
	return greatest
}

// errTooLow is why a member stops by itself when it is told that its incarnation is
// not above that of its former life.
var errTooLow = errors.New("cluster: the clock of this host was set back, and the others know a later life of this member (start it again: it has made a note of it)")

// learnIncarnation hears from a member that admits others which incarnation of this one it
// knows. One that has nothing yet and is below it takes a greater one with the next
// start.
func (id *memberIdentity) learnIncarnation(known uint64, blank func() bool) {
	if !id.fresh || known <= id.incarnation || !blank() {
		return
	}
	id.outranked.Do(func() {
		err := errTooLow
		if id.disk.storage != nil && id.cfg.Durability == Disk {
			err = errors.Join(err, id.disk.storage.SetMeta(metaNext, binary.AppendUvarint(nil, known+nextLife)))
		}
		id.log.Error("this member must be started again", "err", err, "known", known)
		if id.cfg.Logs.OnFatal != nil {
			id.cfg.Logs.OnFatal(err)
			return
		}
		// Close waits for who has asked.
		go func() { _ = id.shutdown() }()
	})
}

// checkLostLogs says why a member that has lost its logs takes no part in founding a
// cluster, nil if it may: what it has lost may have been acknowledged, and exist
// nowhere else.
func (id *memberIdentity) checkLostLogs() error {
	if id.aside == "" || id.cfg.AcceptLoss {
		return nil
	}
	return fmt.Errorf("%w: the logs of this member were damaged and are in %s: it waits for a majority of its cluster "+
		"(start the others, or restore that folder, or accept the loss of what the stores have not got: AcceptLoss, --accept-loss)", ErrDamaged, id.aside)
}
