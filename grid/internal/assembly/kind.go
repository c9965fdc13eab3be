package assembly

import (
	"context"
	"io"
	"log/slog"
	"sync"
	"sync/atomic"

	"github.com/spacegrid/spacegrid/datapump"
	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/space"
)

// SinkKind is a kind of external sink that a member's program knows: see
// Config.Sinks. Every member that may lead a partition needs the kinds of all
// sinks.
type SinkKind struct {
	// Open returns a sink for settings. It may block until ctx ends and is tried
	// again when it fails. A sink that is also an io.Closer is closed when it is no
	// longer fed from this member.
	Open func(ctx context.Context, s SinkSettings) (datapump.Sink, error)
	// EveryChange hands every single change to the sink; otherwise those of one
	// entry within a batch are folded into the last.
	EveryChange bool
	// Elements hands structures to the sink even if it is no datapump.ElementSink, such as that of a function. The
	// sink must then expect the changes which that interface describes.
	Elements bool
	// Hosted is for sinks that need one producer for the whole grid, such as a broker's. Open is then
	// called on one member only, the sink's host, and the leaders of all partitions feed that sink
	// concurrently. The host moves when its member fails; see SinkSettings.Term. It implies
	// EveryChange, and needs space.LevelOrigins.
	Hosted bool
	// Ordered, if not nil, reports whether a sink with these settings wants the transactions of all partitions whole and
	// in commit order. It must be quick. From space.LevelOrdered on, Open must then return a datapump.OrderedSink. It does
	// not apply to a Hosted kind.
	Ordered func(config string) bool
	// Check, if not nil, is called on one member before a sink is added or gets new settings, and an
	// error refuses that. ctx ends after 5 seconds. s has no Refence and no Superseded.
	Check func(ctx context.Context, s SinkSettings) error
}

// MemberID names a member.
type MemberID = cluster.MemberID

// SinkSettings are what a SinkKind gets to open a sink with.
type SinkSettings struct {
	Name   string
	Spaces []string // that the sink gets; empty: all
	Config string   // as the sink was defined
	Member MemberID // who feeds it
	Logger *slog.Logger
	// Partitions is how many the grid has.
	Partitions int
	// SpaceName returns the name of a space that the cluster has agreed on. It fails
	// with datapump.ErrDroppedSpace if the space is gone, and with
	// datapump.ErrUnknownSpace if this member has not heard of it yet.
	SpaceName func(space.ID) (string, error)
	// Definition returns the current definition of a space, which must not be modified, or nil if it is unknown.
	Definition func(space.ID) *space.Definition
	// Watermark returns what the replicas of a partition agree on to be durable in
	// the sink, for sinks that cannot keep that themselves. If that is nothing, it is
	// the last change that is no longer kept: the sink begins behind it.
	Watermark func(ctx context.Context, p space.PartitionID) (space.Seq, error)
	// Refence has the sink asked again how far it has come: for sinks that notice by
	// themselves that what they stand for went away, and may come back with less.
	Refence func()
	// Ordered says that the sink is fed in commit order: see SinkKind.Ordered.
	Ordered bool
	// ReaderConfig returns the current settings of the reader whose tables the sink writes. It is nil for other sinks.
	ReaderConfig func() string
	// Term is the fencing token of a hosted sink, and 0 for others. It is higher each time that the
	// sink is opened anew. A former host may still be running, so the sink must store the term with
	// its data, and must not write once a higher one is stored.
	Term uint64
	// Superseded is called by a hosted sink that finds a higher term. The sink is then closed. If this
	// member is still the host, it opens the sink again with a term above that one.
	Superseded func(term uint64)
}

// openSink is a sink that is opened when the pump first needs it: a failure to
// open it is then trouble of the sink like any other, tried again and shown.
type openSink struct {
	open     func(context.Context) (datapump.Sink, error)
	elements bool // see SinkKind.Elements
	// released, if not nil, returns an error while the sink must not be written.
	released func() error
	// sealed, if not nil, does the same for each batch.
	sealed func() error
	// fence, if not nil, is called instead of the Fence of the sink.
	fence func(context.Context, datapump.Sink, datapump.Fence) (datapump.Standing, error)

	mu   sync.Mutex // held while it is opened
	sink datapump.Sink
	// writeBack is set by open if the sink writes the tables of a reader.
	writeBack *space.Source
	// ready points to sink once that is open, for callers that must not wait for mu.
	ready atomic.Pointer[datapump.Sink]
}

var (
	_ datapump.Sink        = (*openSink)(nil)
	_ datapump.Resyncer    = (*openSink)(nil)
	_ datapump.DeadLetters = (*openSink)(nil)
)

func (o *openSink) get(ctx context.Context) (datapump.Sink, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.sink == nil {
		var err error
		if o.sink, err = o.open(ctx); err != nil {
			o.sink = nil
			return nil, err
		}
		o.ready.Store(new(o.sink))
	}
	return o.sink, nil
}

// writable is get for the calls with which a pump begins to write.
func (o *openSink) writable(ctx context.Context) (datapump.Sink, error) {
	if o.released != nil {
		if err := o.released(); err != nil {
			return nil, err
		}
	}
	return o.unsealed(ctx)
}

// unsealed is get for every call that writes.
func (o *openSink) unsealed(ctx context.Context) (datapump.Sink, error) {
	if o.sealed != nil {
		if err := o.sealed(); err != nil {
			return nil, err
		}
	}
	return o.get(ctx)
}

// opened returns the sink, or nil if it is not open yet. It does not block.
func (o *openSink) opened() datapump.Sink {
	if sink := o.ready.Load(); sink != nil {
		return *sink
	}
	return nil
}

func (o *openSink) close() error {
	o.mu.Lock()
	defer o.mu.Unlock()
	if c, ok := o.sink.(io.Closer); ok {
		return c.Close()
	}
	return nil
}

// Fence implements datapump.Sink.
func (o *openSink) Fence(ctx context.Context, f datapump.Fence) (datapump.Standing, error) {
	s, err := o.writable(ctx)
	if err != nil {
		return datapump.Standing{}, err
	}
	if o.fence != nil {
		return o.fence(ctx, s, f)
	}
	return s.Fence(ctx, f)
}

// Apply implements datapump.Sink.
func (o *openSink) Apply(ctx context.Context, b *datapump.Batch) error {
	s, err := o.unsealed(ctx)
	if err != nil {
		return err
	}
	return s.Apply(ctx, b)
}

// TakesElements implements datapump.ElementSink.
func (o *openSink) TakesElements() bool { return o.elements || datapump.TakesElements(o.opened()) }

// BeginResync implements datapump.Resyncer.
func (o *openSink) BeginResync(ctx context.Context, to datapump.Target) (datapump.Resync, error) {
	s, err := o.writable(ctx)
	if err != nil {
		return nil, err
	}
	r, ok := s.(datapump.Resyncer)
	if !ok {
		return nil, datapump.ErrNoResync
	}
	return r.BeginResync(ctx, to)
}

func (o *openSink) deadLetters(ctx context.Context) (datapump.DeadLetters, error) {
	s, err := o.get(ctx)
	if err != nil {
		return nil, err
	}
	if d, ok := s.(datapump.DeadLetters); ok {
		return d, nil
	}
	return nil, datapump.ErrNoDeadLetters
}

// List implements datapump.DeadLetters.
func (o *openSink) List(ctx context.Context, after datapump.LetterID, limit int) ([]datapump.Letter, error) {
	d, err := o.deadLetters(ctx)
	if err != nil {
		return nil, err
	}
	return d.List(ctx, after, limit)
}

// Replay implements datapump.DeadLetters.
func (o *openSink) Replay(ctx context.Context, id datapump.LetterID) error {
	d, err := o.deadLetters(ctx)
	if err != nil {
		return err
	}
	return d.Replay(ctx, id)
}

// Drop implements datapump.DeadLetters.
func (o *openSink) Drop(ctx context.Context, id datapump.LetterID) error {
	d, err := o.deadLetters(ctx)
	if err != nil {
		return err
	}
	return d.Drop(ctx, id)
}
