package cuts

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/group"
	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/grid/space/aggregate"
	"github.com/spacegrid/spacegrid/internal/entry/private"
	"github.com/spacegrid/spacegrid/internal/service/snapshot"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
)

const (
	// scanTurn is the time slice for one answer to a scan. It limits the work that a lost answer wastes.
	scanTurn = 500 * time.Millisecond
	// scanLook is the number of entries between two checks of the context.
	scanLook = 512
	// catchUpEvery is how often a read looks whether its partition has caught up with a store.
	catchUpEvery = 2 * time.Millisecond
)

// lostError is an error that ends a snapshot, and becomes Reply.Lost.
type lostError string

func (e lostError) Error() string { return string(e) }

const (
	errCaptureReplaced lostError = "a partition has moved, or its replica was replaced"
	errRowLoaded       lostError = "a row was loaded from the database after the cut"
)

// capture is one partition of a snapshot, on the member that led it at the cut. It stays readable when
// the leadership changes. It is in the log, because the cut has waited for that.
type capture struct {
	*space.Snapshot
	h        Replica
	p        *group.Hosted
	prepared []space.TxnID
}

// followed reports whether commands are still applied to the captured partition.
func (c *capture) followed() bool { return c.h.Ctx.Err() == nil && c.h.FSM.Partition(c.p.ID()) == c.p }

// Bytes implements snapshot.Capture.
func (c *capture) Bytes() (pinned, size int64) {
	if pinned, size = c.Snapshot.Bytes(); !c.followed() {
		pinned = max(pinned, size)
	}
	return pinned, size
}

// snapshotRead is one request to read a cut.
type snapshotRead struct {
	*snapshot.Request
	node     Node
	state    *control.State
	spaces   []space.ID
	captures map[space.PartitionID]*capture
	reply    snapshot.Reply
	bytes    int // of the keys and values in reply
}

func (s *Server) read(ctx context.Context, q *snapshot.Request) (*snapshot.Reply, error) {
	cut, captures, lost := s.registry.Renew(q.Ticket)
	if lost != "" {
		return &snapshot.Reply{Lost: lost}, nil
	}
	r := snapshotRead{Request: q, node: s.n, state: s.n.State(), spaces: cut.Spaces, captures: captures}
	var err error
	switch q.Op {
	case snapshot.OpDescribe:
		err = r.describe()
	case snapshot.OpGet:
		err = r.get(ctx)
	case snapshot.OpScan:
		err = r.scan(ctx)
	case snapshot.OpElements:
		err = r.elements()
	case snapshot.OpClaims:
		err = r.claims()
	}
	// A cut that was dropped meanwhile has read as empty.
	if _, _, lost := s.registry.Renew(q.Ticket); lost != "" {
		err = lostError(lost)
	}
	if reason, ok := errors.AsType[lostError](err); ok {
		return &snapshot.Reply{Lost: string(reason)}, nil
	}
	return &r.reply, err
}

// capture returns a partition, for reading a space unless id is 0.
func (r *snapshotRead) capture(p space.PartitionID, id space.ID) (*capture, error) {
	c := r.captures[p]
	if c == nil || id != 0 && len(r.spaces) > 0 && !slices.Contains(r.spaces, id) {
		return nil, &space.Error{Code: space.CodeInvalid, Detail: fmt.Sprintf("the snapshot does not cover space %d in partition %d on this member", id, p)}
	}
	// A space that the partition lacked was either dropped, or too new to have entries there.
	if def, _ := c.Space(id); def == nil && id != 0 && id <= r.state.LastSpace {
		if _, exists := r.state.SpaceByID(id); !exists {
			return nil, space.CodeNoSpace.Err()
		}
	}
	return c, nil
}

// partitionOf returns the partition of a key. The captures may know its space before the control state does.
func (r *snapshotRead) partitionOf(k snapshot.Key) space.PartitionID {
	if k.Space > r.state.LastSpace {
		for _, c := range r.captures {
			if def, _ := c.Space(k.Space); def != nil {
				return def.PartitionOf(k.Key, len(r.state.Table))
			}
		}
	}
	return r.state.PartitionOf(k.Space, k.Key)
}

func (r *snapshotRead) describe() error {
	for _, p := range r.Partitions {
		c, err := r.capture(p, 0)
		if err != nil {
			return err
		}
		part := snapshot.Part{SnapshotInfo: c.Info}
		for _, id := range r.Spaces {
			if def, _ := c.Space(id); def != nil {
				part.Definitions = append(part.Definitions, space.AppendDefinition(nil, def))
			}
		}
		if r.reply.Parts = append(r.reply.Parts, part); len(r.reply.Parts) > len(r.captures) {
			return &space.Error{Code: space.CodeInvalid, Detail: "a partition is named twice"}
		}
	}
	return nil
}

func (r *snapshotRead) claims() error {
	if len(r.Partitions) != 1 {
		return &space.Error{Code: space.CodeInvalid, Detail: "claims are read from one partition at a time"}
	}
	c, err := r.capture(r.Partitions[0], r.Space)
	if err != nil {
		return err
	}
	claims, next := private.Space.EncodeSnapshotClaims(c.Snapshot, r.Space, space.Seq(r.From.Order), snapshot.ClaimPageBytes)
	r.reply.Partial, r.reply.Next.Order = claims, uint64(next)
	return nil
}

func (r *snapshotRead) get(ctx context.Context) error {
	for i := 0; i < len(r.Keys) && r.bytes < group.MaxFoundBytes; i++ {
		get := rpc.Get{Partition: r.partitionOf(r.Keys[i]), Space: r.Keys[i].Space, Key: r.Keys[i].Key}
		c, err := r.capture(get.Partition, get.Space)
		if err != nil {
			return err
		}
		e, err := c.get(ctx, &get)
		if err != nil {
			return err
		}
		if e.Version != 0 {
			r.node.NoteRead(c.h.ID, &get)
		}
		r.reply.Found, r.bytes = append(r.reply.Found, e), r.bytes+len(e.Key)+len(e.Value)
	}
	return nil
}

// get returns the entry that a key had at the cut, or the zero Entry.
func (c *capture) get(ctx context.Context, get *rpc.Get) (space.Entry, error) {
	def, _ := c.Space(get.Space)
	if def == nil {
		return space.Entry{}, nil
	}
	var current rpc.Found
	if current.Entry, current.Code = c.p.Get(get.Space, get.Key); current.Code == space.CodeArchived {
		if err := c.getArchived(ctx, get, &current); err != nil {
			return space.Entry{}, err
		}
	}
	if current.Code != space.OK && current.Code != space.CodeNotFound {
		return space.Entry{}, current.Code.Err()
	}
	e, found, err := c.Get(get.Space, get.Key, current.Entry)
	switch {
	case err != nil || found:
		return e, err
	case def.Source.OnMiss && current.Code == space.OK:
		return space.Entry{}, errRowLoaded // the database may have had it; the next snapshot will
	}
	return space.Entry{}, nil
}

// getArchived reads the current entry of a key that is not in memory.
func (c *capture) getArchived(ctx context.Context, get *rpc.Get, found *rpc.Found) error {
	if c.p.Source(get.Space).OnMiss {
		return c.h.Archive.ReadArchived(ctx, c.p, get, found)
	}
	archived := false
	err := c.h.Inspect(ctx, func() {
		if archived = c.p.Archived(get.Space, get.Key); !archived {
			if found.Entry, found.Code = c.p.Get(get.Space, get.Key); found.Code == space.CodeArchived {
				found.Code = space.CodeNotFound
			}
		}
	})
	if err != nil || !archived {
		return err
	}
	stored, at, err := c.h.Archive.Fetch(ctx, c.p, []rpc.Get{*get})
	if err != nil {
		return err
	}
	*found = stored[0]
	return c.catchUp(ctx, get.Space, at)
}

// catchUp waits until the partition has applied the changes of the store that was just read, which may
// be another replica's. The capture then has the old value of every archived entry that they changed.
func (c *capture) catchUp(ctx context.Context, id space.ID, stored space.Seq) error {
	for c.followed() && c.p.Changelog().Last() < stored {
		if !backoff.Pause(ctx, catchUpEvery) {
			return fmt.Errorf("%w: %w", rpc.ErrUnavailable, context.Cause(ctx))
		}
	}
	switch {
	case !c.followed():
		return errCaptureReplaced
	case !c.p.Has(id): // the stores have deleted its entries
		return space.CodeNoSpace.Err()
	}
	return nil
}

// snapshotScan is the state of an OpScan.
type snapshotScan struct {
	*snapshotRead
	filter  space.Filter
	limit   int
	partial *aggregate.Partial // nil: collect a page
	seen    int
	err     error
}

// scan reads partitions until the page is full or the time slice is over.
func (r *snapshotRead) scan(ctx context.Context) (err error) {
	s := snapshotScan{snapshotRead: r, limit: min(cmp.Or(max(r.Limit, 0), snapshot.MaxPage), snapshot.MaxPage)}
	if s.filter, err = r.state.NewFilter(r.Space, r.Template, r.Predicate); err != nil {
		return err
	}
	if r.Spec != nil {
		spec, err := aggregate.DecodeSpec(r.Spec)
		if err != nil {
			return err
		}
		if s.partial, err = aggregate.New(&spec); err != nil {
			return err
		}
	}
	r.reply.Next = r.From
	for began := time.Now(); r.reply.Done < len(r.Partitions); {
		c, err := r.capture(r.Partitions[r.reply.Done], r.Space)
		if err != nil {
			return err
		}
		var done bool
		if r.reply.Next.Archive {
			done = s.archived(ctx, c)
		} else {
			done = s.inMemory(ctx, c)
		}
		if s.err != nil {
			return s.err
		}
		if done {
			r.reply.Done, r.reply.Next = r.reply.Done+1, snapshot.Cursor{}
		}
		if !done || s.full() || time.Since(began) > scanTurn {
			break
		}
	}
	if s.partial != nil {
		r.reply.Partial = s.partial.Append(nil)
	}
	return nil
}

func (s *snapshotScan) full() bool {
	return len(s.reply.Entries) >= s.limit || s.bytes >= group.MaxFoundBytes
}

// add takes one entry, and reports whether there is room for more.
func (s *snapshotScan) add(ctx context.Context, e *space.Entry) bool {
	if s.partial == nil {
		s.reply.Entries, s.bytes = append(s.reply.Entries, *e), s.bytes+len(e.Key)+len(e.Value)
		s.reply.Next = s.reply.Next.After(e)
		return !s.full()
	}
	if s.seen++; s.seen%scanLook == 0 && ctx.Err() != nil {
		s.err = fmt.Errorf("%w: %w", rpc.ErrUnavailable, context.Cause(ctx))
		return false
	}
	s.err = s.partial.Add(e.Key, group.FieldsOf(e))
	return s.err == nil
}

// inMemory scans the entries that were in memory, and reports whether the partition is complete.
func (s *snapshotScan) inMemory(ctx context.Context, c *capture) bool {
	more := true
	code := c.Scan(s.Space, &s.filter, s.reply.Next.Order, s.Hidden, func(e *space.Entry) bool {
		more = s.add(ctx, e)
		return more
	})
	s.err = cmp.Or(s.err, code.Err())
	if _, archived := c.Space(s.Space); more && archived && s.Archive {
		s.reply.Next = snapshot.Cursor{Archive: true}
		return false
	}
	return more
}

// archived scans one page of a store, and reports whether the partition is complete.
func (s *snapshotScan) archived(ctx context.Context, c *capture) bool {
	q := rpc.Browse{
		Space: s.Space, Partition: c.p.ID(), Template: s.Template, Predicate: s.Predicate, Behind: s.reply.Next.Behind,
		Since: c.p.StoreSeq(c.Info.Position.Seq), Limit: rpc.MaxMatched,
	}
	page, stored, err := c.h.Archive.Browse(ctx, c.p, &q)
	if err == nil {
		err = c.catchUp(ctx, s.Space, stored)
	}
	if err == nil {
		page.Entries, err = c.Archived(s.Space, &s.filter, page.Entries, q.Behind, page.Next)
	}
	if s.err = err; err != nil {
		return false
	}
	for i := range page.Entries {
		if !s.add(ctx, &page.Entries[i]) {
			return false
		}
	}
	s.reply.Next.Behind = page.Next
	return len(page.Next) == 0
}
