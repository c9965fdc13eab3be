package capacity

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/group"
	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/network/wire"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
)

// Archive is a Store that can look up single entries. It holds the entries that spaces with a memory
// limit have evicted. Its methods may be called concurrently.
type Archive interface {
	// Lookup returns what the store has for keys of one partition, in order, and the store's
	// position. It answers a prefix of gets: at least one, and no more after about maxBytes.
	Lookup(ctx context.Context, gets []rpc.Get, maxBytes int) ([]rpc.Found, space.Position, error)
	// Browse calls fn, in key order, for the entries of a space in partition p whose keys come after
	// behind, until fn returns false. It returns the store's position, and visits nothing if that is
	// below least. An entry is valid only during the call of fn.
	Browse(ctx context.Context, p space.PartitionID, id space.ID, behind []byte, least space.Seq, fn func(*space.Entry) bool) (space.Position, error)
	// ReadEntries decodes a member's Export. It calls begin with the store's position and then fn for
	// every entry, and stops at the first error.
	ReadEntries(r io.Reader, begin func(space.Position) error, fn func(space.ID, *space.Entry) error) error
}

const (
	// archiveTime is how long a request waits for a store that has caught up enough to answer it.
	archiveTime = 2 * time.Second
	// archiveEvery is the polling interval during that wait. Stores normally lag their partitions by
	// milliseconds.
	archiveEvery = 2 * time.Millisecond
	// storedTime is how long a partition snapshot waits for a store that has all of its entries.
	// storedEvery is the polling interval.
	storedTime  = 500 * time.Millisecond
	storedEvery = 20 * time.Millisecond
	// maxLookupBytes limits the entries of one response. The last entry may exceed it.
	maxLookupBytes = 1 << 20
)

// Archiver moves entries of spaces with a memory limit between memory and the archive, which is the
// stores of the group's members. Any replica reads archived entries through it. The leader also evicts
// entries (archive_evict.go) and loads them back (archive_refill.go).
type Archiver struct {
	*group.Group
	member  *Manager
	recency accessTracker
	misses  missLoader                                // loads from the databases of readers instead
	crowded atomic.Pointer[map[space.ID]crowdedSpace] // immutable; replaced by each round of evict

	// The remaining fields belong to the leader's goroutine and last for one term; see BeginTerm.
	clockHands map[clockHand]uint64 // where the next eviction scan starts
	refills    map[clockHand]refillScan
	stocked    map[replicaPartition]struct{} // the stores that are known to hold the archived entries
}

// NewArchiver returns the archiver of a replica. Close it once the replica's context has ended.
func (n *Manager) NewArchiver(g *group.Group) *Archiver {
	return &Archiver{Group: g, member: n, misses: missLoader{Group: g, rows: n.cfg.Rows, queues: map[space.ID]*missQueue{}}}
}

// Close waits for the queries that load rows.
func (a *Archiver) Close() { a.misses.close() }

// Regrouped forgets what the leader knows about the stores, because partitions have arrived or left.
func (a *Archiver) Regrouped() { clear(a.stocked) }

// BeginTerm resets the leader's state when this replica takes over.
func (a *Archiver) BeginTerm() {
	a.clockHands, a.refills, a.stocked = map[clockHand]uint64{}, map[clockHand]refillScan{}, map[replicaPartition]struct{}{}
}

// Lookup reads entries from a member's store.
func (n *Manager) Lookup(ctx context.Context, m control.MemberID, gets []rpc.Get) ([]rpc.Found, space.Position, error) {
	if m == n.ID {
		archive := n.cfg.Archive
		if archive == nil {
			return nil, space.Position{}, fmt.Errorf("%w: member %s keeps no archive", rpc.ErrUnavailable, n.ID)
		}
		if err := n.node.CheckNothingUnfinished(ctx, gets[0].Partition); err != nil {
			return nil, space.Position{}, err
		}
		return archive.Lookup(ctx, gets, maxLookupBytes)
	}
	b, err := n.Call(ctx, m, rpc.CallLookup, rpc.AppendRead(nil, 0, rpc.Local, gets))
	if err != nil {
		return nil, space.Position{}, err
	}
	p := wire.NewParser(b)
	at := rpc.ParsePosition(p)
	found, err := rpc.ParseFound(b[len(b)-p.Len():], len(gets))
	return found, at, rpc.Damaged(err)
}

// answerLookup serves another member's lookup.
func (n *Manager) answerLookup(ctx context.Context, body []byte) ([]byte, error) {
	_, _, gets, err := rpc.ParseRead(body)
	if err == nil && len(gets) == 0 {
		err = wire.ErrMalformed
	}
	if err != nil {
		return nil, rpc.Malformed(err)
	}
	found, at, err := n.Lookup(ctx, n.ID, gets)
	if err != nil {
		return nil, err
	}
	return rpc.AppendFound(rpc.AppendPosition(nil, at), found), nil
}

// errBehind means that all reachable stores lag too far behind the partition.
var errBehind = errors.New("those that answer are not as far as the partition")

// errAlone means that there is no other store to copy from.
var errAlone = errors.New("there is no other store")

// stores returns the members whose stores may hold a partition: this member, the group's other
// members, and during a move of the partition the members of the source group.
func (a *Archiver) stores(p space.PartitionID) []control.MemberID {
	all := []control.MemberID{a.member.ID}
	for _, m := range a.Raft.Status().Members {
		if id := control.MemberID(m.ID.Member); id != a.member.ID {
			all = append(all, id)
		}
	}
	s := a.Control.State()
	if mv, ok := control.ScaleOf(s).MoveOf(a.ID); ok && mv.Partition == p {
		for _, r := range s.Groups[mv.From-1].Replicas {
			if !slices.Contains(all, r.Member) {
				all = append(all, r.Member)
			}
		}
	}
	return all
}

// Fetch looks up entries of one space in the first store that has caught up with the partition's
// archive, and returns that store's position. The result may cover only a prefix of gets.
func (a *Archiver) Fetch(ctx context.Context, p *group.Hosted, gets []rpc.Get) (found []rpc.Found, at space.Seq, err error) {
	at, err = a.askStores(ctx, p, func() space.Seq { return p.ArchivedAt(gets[0].Space) }, func(ctx context.Context, m control.MemberID) (at space.Position, err error) {
		found, at, err = a.member.Lookup(ctx, m, gets)
		return at, err
	})
	return found, at, err
}

// askStores tries the stores in turn until one answers that has reached the change returned by need,
// and returns that store's position. need runs while no command is being applied. askStores fails
// with ErrUnavailable after archiveTime.
func (a *Archiver) askStores(ctx context.Context, p *group.Hosted, need func() space.Seq, ask func(context.Context, control.MemberID) (space.Position, error)) (space.Seq, error) {
	ctx, cancel := context.WithTimeout(ctx, archiveTime)
	defer cancel()
	reason := errBehind
	for {
		var least space.Seq
		if err := a.Raft.Inspect(ctx, func() { least = need() }); err != nil {
			return 0, fmt.Errorf("%w: %w", rpc.ErrUnavailable, rpc.WithoutDoubt(err))
		}
		for _, m := range a.stores(p.ID()) {
			at, err := ask(ctx, m)
			if err != nil {
				reason = err
			} else if seq, ok := p.Covers(at); ok && seq >= least {
				return seq, nil
			}
		}
		if !backoff.Pause(ctx, archiveEvery) {
			return 0, fmt.Errorf("%w: no store that holds archived entries of partition %d answers: %w", rpc.ErrUnavailable, p.ID(), rpc.WithoutDoubt(reason))
		}
	}
}

// ReadArchived reads an entry that is not in memory.
func (a *Archiver) ReadArchived(ctx context.Context, p *group.Hosted, get *rpc.Get, found *rpc.Found) error {
	if p.Source(get.Space).OnMiss {
		return a.misses.read(ctx, p, get, found)
	}
	archived := false
	err := a.Raft.Inspect(ctx, func() {
		if archived = p.Archived(get.Space, get.Key); !archived {
			found.Entry, found.Code = p.Get(get.Space, get.Key)
		}
	})
	if err != nil {
		return fmt.Errorf("%w: %w", rpc.ErrUnavailable, rpc.WithoutDoubt(err))
	}
	if !archived {
		if found.Code == space.CodeArchived {
			found.Code = space.CodeNotFound
		}
		return nil
	}
	stored, _, err := a.Fetch(ctx, p, []rpc.Get{*get})
	if err != nil {
		return err
	}
	*found = stored[0]
	a.recency.missed(get, found.Code == space.OK)
	return nil
}

// unknownKeys returns, by space, the keys of ops that are not in memory and may be archived.
func unknownKeys(c *group.Hosted, ops []space.Op) map[space.ID][]rpc.Get {
	var by map[space.ID][]rpc.Get
	for i := range ops {
		o := &ops[i]
		if len(o.Key) == 0 {
			continue
		}
		if _, code := c.Get(o.Space, o.Key); code != space.CodeArchived || c.Source(o.Space).OnMiss {
			continue
		}
		if by == nil {
			by = map[space.ID][]rpc.Get{}
		}
		by[o.Space] = append(by[o.Space], rpc.Get{Partition: c.ID(), Space: o.Space, Key: o.Key})
	}
	return by
}

// Loads returns the commands that load the archived entries needed by subs from this member's store.
// It is optimistic and does not wait for the store. If the store lags, Apply rejects the commands
// that need the entries, and RetryMissing retries them. Rows that a reader loads on a miss are loaded before it returns.
func (a *Archiver) Loads(ctx context.Context, l *group.Leadership, subs []rpc.Submission) []rpc.Submission {
	if len(a.Control.State().Readers) > 0 {
		a.misses.loadFor(ctx, l, subs)
	}
	var loads []rpc.Submission
	for p, ops := range a.FSM.OpsIn(subs, (*group.Hosted).Archives) {
		for id, gets := range unknownKeys(p, ops) {
			found, at, err := a.member.Lookup(ctx, a.member.ID, gets)
			if err != nil {
				continue
			}
			if seq, ok := p.Covers(at); ok {
				load := a.loadCommand(id, seq, gets, found)
				loads = append(loads, rpc.Submission{Partition: p.ID(), Command: load.Append(nil)})
			}
		}
	}
	return loads
}

// loadCommand returns the command that loads the results of a lookup into memory.
func (a *Archiver) loadCommand(id space.ID, at space.Seq, gets []rpc.Get, found []rpc.Found) space.Command {
	stored := make([]space.Stored, len(found))
	for i := range found {
		stored[i] = space.Stored{Key: gets[i].Key, Found: found[i].Code == space.OK, Entry: found[i].Entry}
	}
	a.recency.used(gets[:len(found)]) // so that they are not evicted before they are used
	return space.LoadCommand(id, at, stored)
}

// loadFrom loads keys of one space from the stores into memory.
func (a *Archiver) loadFrom(ctx context.Context, l *group.Leadership, p *group.Hosted, gets []rpc.Get) error {
	for len(gets) > 0 {
		load, left, err := a.fetchLoad(ctx, p, gets)
		if err != nil {
			return err
		}
		out := l.Propose(ctx, []rpc.Submission{load})[0]
		if out.Err != nil {
			// The command that needs the entries has had no effect, whatever happened to the load.
			return fmt.Errorf("%w: %w", rpc.ErrUnavailable, rpc.WithoutDoubt(out.Err))
		}
		r, err := space.DecodeReply(out.Reply)
		switch {
		case err != nil:
			return err
		case r.Code == space.CodeTrimmed:
			continue // the partition has come to require a newer store position
		case r.Code != space.OK:
			return fmt.Errorf("%w: entries from the archive are refused: %w", rpc.ErrUnavailable, r.Code.Err())
		}
		gets = left
	}
	return nil
}

// fetchLoad returns the command that loads a prefix of gets from the stores, and the remaining gets.
func (a *Archiver) fetchLoad(ctx context.Context, p *group.Hosted, gets []rpc.Get) (load rpc.Submission, left []rpc.Get, err error) {
	found, at, err := a.Fetch(ctx, p, gets)
	if err != nil {
		return rpc.Submission{}, nil, err
	}
	c := a.loadCommand(gets[0].Space, at, gets, found)
	return rpc.Submission{Partition: p.ID(), Command: c.Append(nil)}, gets[len(found):], nil
}

// RetryMissing retries the commands that were rejected because they need archived entries, and replaces their outcomes.
// Retries for different partitions run concurrently.
func (a *Archiver) RetryMissing(ctx context.Context, l *group.Leadership, subs []rpc.Submission, outs []rpc.Outcome) {
	var again map[space.PartitionID][]int
	for i := range subs {
		if outs[i].Err == nil && space.Needs(outs[i].Reply) {
			if again == nil {
				again = map[space.PartitionID][]int{}
			}
			again[subs[i].Partition] = append(again[subs[i].Partition], i)
		}
	}
	if again == nil {
		return
	}
	var wg sync.WaitGroup
	for _, places := range again {
		wg.Go(func() {
			for _, i := range places {
				outs[i] = a.submitLoaded(ctx, l, subs[i])
			}
		})
	}
	wg.Wait()
}

// submitLoaded retries a command that was rejected because it needs archived entries. It proposes the
// command together with their loads, until the command finds them in memory or ctx ends.
func (a *Archiver) submitLoaded(ctx context.Context, l *group.Leadership, sub rpc.Submission) rpc.Outcome {
	for ctx.Err() == nil && a.FSM.Partition(sub.Partition) != nil {
		a.misses.loadFor(ctx, l, []rpc.Submission{sub})
		lot, err := a.fetchLoads(ctx, sub)
		if err != nil {
			return rpc.Outcome{Err: err}
		}
		// Proposed separately, the entries might be evicted again before the command is applied.
		out := l.Propose(ctx, append(lot, sub))[len(lot)]
		if out.Err != nil || !space.Needs(out.Reply) {
			return out
		}
	}
	return rpc.Outcome{Err: fmt.Errorf("%w: entries go to the archive faster than they are used", rpc.ErrUnavailable)}
}

// fetchLoads returns the commands that load the archived entries needed by sub, from any store that has them.
func (a *Archiver) fetchLoads(ctx context.Context, sub rpc.Submission) (loads []rpc.Submission, err error) {
	for p, ops := range a.FSM.OpsIn([]rpc.Submission{sub}, func(*group.Hosted) bool { return true }) {
		for _, gets := range unknownKeys(p, ops) {
			for len(gets) > 0 {
				load, left, err := a.fetchLoad(ctx, p, gets)
				if err != nil {
					return nil, err
				}
				loads, gets = append(loads, load), left
			}
		}
	}
	return loads, nil
}

// ReadStored calls fn for every entry of a partition in a store that has reached at, and waits up to storedTime for such a
// store. useOwn says whether this member's store may be read.
func (a *Archiver) ReadStored(ctx context.Context, id space.PartitionID, at space.Seq, useOwn func() bool, fn func(space.ID, *space.Entry) error) error {
	p := a.FSM.PartitionOrFrozen(id)
	if a.member.cfg.Archive == nil || p == nil {
		return fmt.Errorf("%w: member %s keeps no archive", rpc.ErrUnavailable, a.member.ID)
	}
	waits, cancel := context.WithTimeout(ctx, storedTime)
	defer cancel()
	for {
		begun, err := a.readAny(ctx, p, at, useOwn(), fn)
		if err == nil || begun {
			return err
		}
		if !errors.Is(err, errBehind) || !backoff.Pause(waits, storedEvery) {
			return fmt.Errorf("%w: no store that holds archived entries of partition %d can be read: %w", rpc.ErrUnavailable, id, rpc.WithoutDoubt(err))
		}
	}
}

// readAny streams the entries of the first store that has reached at, and reports whether streaming began.
func (a *Archiver) readAny(ctx context.Context, p *group.Hosted, at space.Seq, useOwn bool, fn func(space.ID, *space.Entry) error) (begun bool, err error) {
	n := a.member
	reason := errAlone
	for _, m := range a.stores(p.ID()) {
		if m == n.ID && !useOwn {
			continue
		}
		err := n.readStore(ctx, m, p.ID(), func(r io.Reader) error {
			return n.cfg.Archive.ReadEntries(r, func(pos space.Position) error {
				if seq, ok := p.Covers(pos); !ok || seq < p.StoreSeq(at) {
					return errBehind
				}
				begun = true
				return nil
			}, fn)
		})
		if err == nil || begun {
			return begun, err
		}
		if !errors.Is(reason, errBehind) {
			reason = err
		}
	}
	return false, reason
}

// readStore passes a member's export of a partition to read.
func (n *Manager) readStore(ctx context.Context, m control.MemberID, p space.PartitionID, read func(io.Reader) error) error {
	if m != n.ID {
		stream, err := n.ExportOf(ctx, m, p)
		if err != nil {
			return err
		}
		defer func() { _ = stream.Close() }() // discards the unread rest
		return read(stream)
	}
	in, out := io.Pipe()
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = out.CloseWithError(n.cfg.Store.Export(ctx, p, out)) // always nil
	}()
	err := read(in)
	_ = in.Close() // always nil; stops the export
	<-done
	return err
}
