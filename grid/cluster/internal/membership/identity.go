package membership

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/gossip"
	"github.com/spacegrid/spacegrid/grid/internal/control"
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

// Keys of the metadata records that a member reads before any group starts.
const (
	metaName        = "member"
	metaIncarnation = "incarnation"
	metaBoot        = "boot"
	metaNext        = "next" // incarnation to adopt at the next start, if it is greater than the current one
)

// Identity says which member this process is, and which incarnation of it. It is set while
// the member opens and does not change afterwards.
type Identity struct {
	*Env

	disk *Storage

	ID          control.MemberID
	Incarnation uint64           // of the member's partition replicas
	ControlID   replica.ServerID // of its control group replica, which may be on disk when the others are not
	Boot        uint64           // counts the starts with this data directory, from 1
	fresh       bool             // no partition logs survive from an earlier start
	Aside       string           // where damaged logs were moved to; "" if there were none
	outranked   sync.Once        // stops the member when its incarnation turns out to be too low
}

// identify determines the name, incarnation and boot count, and persists them. State that lives
// only in memory takes its incarnation from the wall clock, which makes it greater than all earlier
// ones unless the clock was set back. outlive handles that case.
func (id *Identity) identify() error {
	fresh := uint64(id.cfg.Wall().UnixNano())
	id.ID, id.Incarnation, id.Boot = id.cfg.Name, fresh, 1
	inControl := fresh
	id.fresh = true
	if id.disk.Logs != nil {
		kept, err := id.disk.meta(metaName)
		if err != nil {
			return err
		}
		if id.ID == "" {
			id.ID = control.MemberID(kept)
		}
		if id.ID == "" {
			// The store outlasts the logs, and a cold start waits for the names in the stores. If it cannot be
			// read, the cold start reports that.
			store, _ := id.Stored(id.Ctx)
			id.ID = store.Owner
		}
		if len(kept) > 0 && string(kept) != string(id.ID) {
			return fmt.Errorf("cluster: the directory %s belongs to member %q, not %q (use that name, or another directory)", id.cfg.Dir, kept, id.ID)
		}
		if inControl, err = id.disk.KeptNumber(metaIncarnation, fresh); err != nil {
			return err
		}
		if inControl, err = id.renewed(inControl); err != nil {
			return err
		}
		boot, err := id.disk.KeptNumber(metaBoot, 0)
		if err != nil {
			return err
		}
		id.Boot, id.fresh = boot+1, len(kept) == 0 || id.cfg.Durability != control.Disk
		if id.Aside, err = replica.Aside(id.disk.LogConfig(), id.cfg.Dir); err != nil {
			return err
		}
	}
	if id.ID == "" {
		id.ID = control.MemberID("m" + strconv.FormatUint(rand.Uint64()>>32|1<<32, 36))
	}
	if err := control.CheckMemberID(id.ID); err != nil {
		return err
	}
	if id.cfg.Durability == control.Disk {
		id.Incarnation = inControl
	}
	id.Log = id.Log.With("member", string(id.ID))
	return id.persistIdentity(inControl)
}

// renewed returns the incarnation recorded under metaNext if it is greater than kept, and kept
// otherwise. In the first case it drops the previous incarnation's logs. That is safe because the
// record is only written while the member has no state, or after its replicas were rebuilt
// elsewhere.
func (id *Identity) renewed(kept uint64) (uint64, error) {
	next, err := id.disk.KeptNumber(metaNext, 0)
	if err != nil || next <= kept {
		return kept, err
	}
	groups, err := id.disk.Logs.Groups()
	for _, g := range append(groups, uint32(control.ControlGroup)) {
		err = errors.Join(err, id.disk.Logs.DropGroup(g), replica.RemoveSnapshots(id.disk.Snapshots(control.GroupID(g))))
	}
	return next, err
}

// persistIdentity sets controlID to the given incarnation, and writes the identity to disk if the
// member has storage.
func (id *Identity) persistIdentity(control uint64) error {
	id.ControlID = replica.ServerID{Member: string(id.ID), Incarnation: control}
	if id.disk.Logs == nil {
		return nil
	}
	// The name is written last, because it marks the directory as used.
	return errors.Join(
		id.disk.Logs.SetMeta(metaIncarnation, binary.AppendUvarint(nil, control)),
		id.disk.Logs.SetMeta(metaBoot, binary.AppendUvarint(nil, id.Boot)),
		id.disk.Logs.SetMeta(metaName, []byte(id.ID)),
	)
}

// outlive raises a fresh member's incarnation above any that its reachable peers know for it.
// Otherwise a clock that was set back would give it a lower one, which they would reject forever.
func (n *Member) outlive() error {
	if !n.fresh || n.Gossip == nil || len(n.cfg.Seeds) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(n.Ctx, formerWait)
	defer cancel()
	select {
	case <-n.Gossip.Joined():
	case <-ctx.Done():
	}
	former := n.formerIncarnation(ctx)
	if former < n.Incarnation {
		return nil
	}
	return errors.Join(n.supersede(former), n.Announce())
}

// supersede moves to an incarnation above former and persists it.
func (id *Identity) supersede(former uint64) error {
	id.Log.Warn("others know of an earlier life of this member that the clock puts after this one", "incarnation", former)
	control := id.ControlID.Incarnation
	if control == id.Incarnation {
		control = former + nextLife
	}
	id.Incarnation = former + nextLife
	return id.persistIdentity(control)
}

// formerIncarnation asks every reachable member of a cluster which incarnation it knows for this
// member, and returns the greatest.
func (n *Member) formerIncarnation(ctx context.Context) uint64 {
	var mu sync.Mutex
	var greatest uint64
	var wg sync.WaitGroup
	for _, p := range n.Peers() {
		if p.Member == n.ID || p.Flags&gossip.FlagAdmitted == 0 {
			continue
		}
		wg.Go(func() {
			answer, err := n.probe(ctx, p.Member, probeRequest{Asker: n.ID})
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
func (id *Identity) learnIncarnation(known uint64, blank func() bool) {
	if !id.fresh || known <= id.Incarnation || !blank() {
		return
	}
	id.outranked.Do(func() {
		err := recovery.ErrIncarnation
		if id.disk.Logs != nil && id.cfg.Durability == control.Disk {
			err = errors.Join(err, id.disk.Logs.SetMeta(metaNext, binary.AppendUvarint(nil, known+nextLife)))
		}
		id.Log.Error("this member must be started again", "err", err, "known", known)
		if id.cfg.Logs.OnFatal != nil {
			id.cfg.Logs.OnFatal(err)
			return
		}
		// Close waits for the request that is being handled, so it must run on another goroutine.
		go func() { _ = id.cfg.Node.Close() }()
	})
}

// CheckLostLogs returns an error if this member must not help form a cluster because its logs were
// damaged. They may have held acknowledged writes that exist nowhere else.
func (id *Identity) CheckLostLogs() error {
	if id.Aside == "" || id.disk.AcceptsLoss() {
		return nil
	}
	return fmt.Errorf("%w: the logs of this member were damaged and are in %s: it waits for a majority of its cluster "+
		"(start the others, or restore that directory, or accept the loss of what the stores lack: AcceptLoss, --accept-loss)", ErrDamaged, id.Aside)
}

// RenewAtNextStart makes the member drop its logs and take a new incarnation when it starts again.
func (id *Identity) RenewAtNextStart() error {
	if id.disk.Logs == nil {
		return nil
	}
	next := max(id.Incarnation+nextLife, uint64(id.cfg.Wall().UnixNano()))
	return id.disk.Logs.SetMeta(metaNext, binary.AppendUvarint(nil, next))
}
