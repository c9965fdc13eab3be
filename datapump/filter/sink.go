package filter

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/spacegrid/spacegrid/datapump"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/sys/friend"
)

// FullSink is a sink with everything that a sink may have.
type FullSink interface {
	datapump.Sink
	datapump.Resyncer
	datapump.DeadLetters
}

// Filtered is a sink behind a pipe. It may be used as the sink is.
type Filtered struct {
	FullSink
	friendMethods

	pipe       *Pipe
	known      func(space.ID) (string, error)
	definition func(space.ID) *space.Definition // may be nil

	mu    sync.Mutex
	names map[space.ID]string // learned from changes: at most one for each space of the grid
}

var _ FullSink = (*Filtered)(nil)

// Sink puts a pipe before a sink. known returns the name of a space, or fails with
// datapump.ErrUnknownSpace, after which the change is offered again, or with
// datapump.ErrDroppedSpace. nil knows none but those whose definition comes by.
func Sink(sink FullSink, pipe *Pipe, known func(space.ID) (string, error)) *Filtered {
	return &Filtered{FullSink: sink, friendMethods: friend.MethodsOf(optionalMethods{sink}), pipe: pipe, known: known, names: map[space.ID]string{}}
}

// WithDefinitions lets conditions compare the decimal fields of a space as numbers. definition returns nil for a
// space that it does not know. It must be called before the sink is used, and returns f.
func (f *Filtered) WithDefinitions(definition func(space.ID) *space.Definition) *Filtered {
	f.definition = definition
	return f
}

func (f *Filtered) definitionOf(id space.ID) *space.Definition {
	if f.definition == nil {
		return nil
	}
	return f.definition(id)
}

// name returns the name of a change's space, after learning it if the change tells.
// That a space was dropped counts for more than its name: those who feed the sink
// after this member may not know the name, and all have to pass the same.
func (f *Filtered) name(c *space.Change) (string, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if c.Op == space.Defined {
		def, err := space.DecodeDefinition(c.Value)
		if err != nil {
			return "", err
		}
		f.names[c.Space] = def.Name
	}
	err := datapump.ErrUnknownSpace
	if f.known != nil {
		var name string
		if name, err = f.known(c.Space); err == nil {
			return name, nil
		}
	}
	if name, ok := f.names[c.Space]; ok && !errors.Is(err, datapump.ErrDroppedSpace) {
		return name, nil
	}
	return "", fmt.Errorf("filter: space %d: %w", c.Space, err)
}

// Apply hands on what passes. The batch itself stays as it is.
func (f *Filtered) Apply(ctx context.Context, b *datapump.Batch) error {
	out, section := datapump.Batch{Sections: make([]datapump.Section, len(b.Sections)), Ordered: b.Ordered}, f.section
	if b.Ordered {
		section = f.orderedSection
	}
	for i := range b.Sections {
		if err := section(&out.Sections[i], &b.Sections[i]); err != nil {
			return &datapump.PartitionError{Partition: b.Sections[i].Partition, Err: err}
		}
	}
	return f.FullSink.Apply(ctx, &out)
}

// section fills out with what passes of s.
func (f *Filtered) section(out, s *datapump.Section) error {
	*out = *s
	out.Changes = make([]space.Change, 0, len(s.Changes))
	command := 0 // where the command under way begins in out
	for i := range s.Changes {
		c := s.Changes[i]
		end := c.More == 0
		name, err := f.name(&c)
		what := pass
		switch {
		case err != nil && c.Op == space.Dropped:
			// Nobody will know it again. Sinks take the end of what they never had.
		case errors.Is(err, datapump.ErrDroppedSpace):
			what = leaveOut // its end follows
		case err != nil:
			return err
		default:
			if what, err = f.pipe.change(name, f.definitionOf(c.Space), &c, s.Folded); err != nil {
				return &datapump.RefusedError{Partition: s.Partition, Seq: c.Seq, Err: err}
			}
		}
		if what == pass {
			out.Changes = append(out.Changes, c)
		}
		if end {
			for j := command; j < len(out.Changes); j++ {
				out.Changes[j].More = len(out.Changes) - 1 - j
			}
			command = len(out.Changes)
		}
	}
	var err error
	out.Dead, err = f.letters(s.Dead)
	return err
}

// BeginResync hands on the entries that pass.
func (f *Filtered) BeginResync(ctx context.Context, to datapump.Target) (datapump.Resync, error) {
	r, err := f.FullSink.BeginResync(ctx, to)
	if err != nil {
		return nil, err
	}
	return &filteredResync{Resync: r, f: f, partition: to.Partition}, nil
}

type friendMethods = friend.Methods

// optionalMethods has the methods that the grid looks for in a filtered sink, with [friend.As].
type optionalMethods struct{ sink FullSink }

// KeepsRows reports whether the sink says that it keeps rows which have no entry.
func (x optionalMethods) KeepsRows() bool {
	k, ok := friend.As[interface{ KeepsRows() bool }](x.sink)
	return ok && k.KeepsRows()
}

type filteredResync struct {
	datapump.Resync
	f         *Filtered
	partition space.PartitionID
}

// skipWriter is a Resync that wants the changes which its snapshot skips, as the pump defines it.
type skipWriter interface {
	SkipsAfter() (space.Seq, bool)
	WriteSkipped(ctx context.Context, def *space.Definition, changes []space.Change) error
}

// SkipsAfter forwards to the sink.
func (r *filteredResync) SkipsAfter() (space.Seq, bool) {
	if w, ok := r.Resync.(skipWriter); ok {
		return w.SkipsAfter()
	}
	return 0, false
}

// WriteSkipped forwards the changes that pass. One that a step fails on is left out: if its entry
// is in the snapshot, Write makes the dead letter.
func (r *filteredResync) WriteSkipped(ctx context.Context, def *space.Definition, changes []space.Change) error {
	passed := make([]space.Change, 0, len(changes))
	for _, c := range changes {
		if what, err := r.f.pipe.change(def.Name, def, &c, false); err == nil && what == pass {
			passed = append(passed, c)
		}
	}
	return r.Resync.(skipWriter).WriteSkipped(ctx, def, passed)
}

// Write hands on the entries that pass.
func (r *filteredResync) Write(ctx context.Context, def *space.Definition, entries []space.Entry) error {
	r.f.mu.Lock()
	r.f.names[def.ID] = def.Name
	r.f.mu.Unlock()
	if !r.f.pipe.PassSpace(def.Name) {
		return nil
	}
	passed := make([]space.Entry, 0, len(entries))
	for i := range entries {
		e := entries[i]
		value, ok, err := r.f.pipe.Run(Entry{Space: def.Name, Key: e.Key, Kind: e.Kind, Fields: e.Value, def: def})
		if err != nil {
			return &datapump.PartitionError{Partition: r.partition, Err: &datapump.RefusedError{
				Partition: r.partition, Seq: e.Version, Err: err,
			}}
		}
		if ok {
			e.Value = value
			passed = append(passed, e)
		}
	}
	return r.Resync.Write(ctx, def, passed)
}

// Finish hands on the letters as Apply does.
func (r *filteredResync) Finish(ctx context.Context, dead []datapump.DeadLetter) error {
	letters, err := r.f.letters(dead)
	if err != nil {
		return err
	}
	return r.Resync.Finish(ctx, letters)
}

// FinishPart does the same. A sink that knows no parts has all in force at once.
func (r *filteredResync) FinishPart(ctx context.Context, dead []datapump.DeadLetter, halvings int) (int, error) {
	parts, able := r.Resync.(datapump.InParts)
	if !able {
		return 0, r.Finish(ctx, dead)
	}
	letters, err := r.f.letters(dead)
	if err != nil {
		return 0, err
	}
	return parts.FinishPart(ctx, letters, halvings)
}

// OthersWriting forwards to the sink. One that cannot tell may be waiting for others.
func (r *filteredResync) OthersWriting(ctx context.Context) (bool, error) {
	if o, ok := r.Resync.(interface {
		OthersWriting(ctx context.Context) (bool, error)
	}); ok {
		return o.OthersWriting(ctx)
	}
	return true, nil
}
