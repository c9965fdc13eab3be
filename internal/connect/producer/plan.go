package producer

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/datapump"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/connect/broker"
)

const (
	// maxLetterBytes limits the dead letters of a sink, which its host keeps in memory. At the limit,
	// partitions that would add more wait.
	maxLetterBytes = 128 << 20
	// maxPerChange is the most messages that one change becomes: a delete and its tombstone.
	maxPerChange = 2
)

var errTooManyLetters = fmt.Errorf("the sink has %d MiB of dead letters, and takes no more until some are replayed or dropped", maxLetterBytes>>20)

// commit is the arguments of one Log.Commit.
type commit struct {
	messages []Message
	updates  map[string][]byte
}

// plan turns changes into a sequence of commits. It does no I/O and leaves the state alone, so a
// change that is refused halfway leaves nothing behind.
type plan struct {
	sink   *Sink
	now    time.Time
	sealed []commit
	open   commit

	letterBytes int // added so far
	encoded     []broker.Message

	// The partition that is being added, as it will be after the open commit.
	id       space.PartitionID
	mark     mark
	spaces   map[space.ID]knownSpace
	copied   bool      // spaces is the plan's own copy
	snapshot space.Seq // see broker.Event
}

func (s *Sink) newPlan() *plan {
	return &plan{sink: s, now: time.Now(), open: commit{updates: map[string][]byte{}}}
}

// begin selects the partition that the following calls are about.
func (p *plan) begin(id space.PartitionID) {
	from := p.sink.state.partition(id)
	p.id, p.mark, p.spaces, p.copied = id, from.mark, from.spaces, false
}

// end adds the partition's mark to the open commit.
func (p *plan) end() { p.open.updates[markKey(p.id)] = p.mark.encode() }

// seal closes the open commit with the current mark, and opens the next one.
func (p *plan) seal() {
	p.end()
	p.sealed, p.open = append(p.sealed, p.open), commit{updates: map[string][]byte{}}
}

// commits returns all commits of the plan.
func (p *plan) commits() []commit { return append(p.sealed, p.open) }

// lacksRoom reports whether the open commit must be sealed before a change. That is preferably at the
// start of a command that does not fit, and otherwise where the commit is full.
func (p *plan) lacksRoom(c *space.Change, startsCommand bool) bool {
	need := maxPerChange
	if startsCommand {
		need += c.More
	}
	return len(p.open.messages) > 0 && need > p.sink.cfg.Log.MaxMessages()-len(p.open.messages)
}

// addSection adds the part of a section that is above the partition's watermark.
func (p *plan) addSection(s *datapump.Section) error {
	p.begin(s.Partition)
	has, dead := p.mark.Seq, s.Dead
	if err := p.mark.accept(s); err != nil || s.Through <= has {
		return err
	}
	addLettersThrough := func(seq space.Seq) (err error) {
		for ; len(dead) > 0 && dead[0].Seq <= seq && err == nil; dead = dead[1:] {
			if dead[0].Seq > has {
				err = p.addLetter(&dead[0])
			}
		}
		p.mark.Seq, p.mark.epoch = seq, s.Epoch
		return err
	}
	for i := range s.Changes {
		c := &s.Changes[i]
		if c.Seq <= has {
			continue
		}
		if p.lacksRoom(c, i == 0 || s.Changes[i-1].More == 0) {
			if err := addLettersThrough(c.Seq - 1); err != nil {
				return err
			}
			p.seal()
		}
		if err := p.addChange(c); err != nil {
			return err
		}
	}
	err := addLettersThrough(s.Through)
	p.end()
	return err
}

// addChange adds the messages of a change, and records what it does to its space.
func (p *plan) addChange(c *space.Change) error {
	known, defined := p.spaces[c.Space]
	switch {
	case c.Op == space.Defined:
		def, err := space.DecodeDefinition(c.Value)
		p.setSpace(c.Space, knownSpace{&def, known.sent})
		return err
	case c.Op == space.Dropped && !known.sent:
		p.setSpace(c.Space, knownSpace{}) // consumers have nothing to forget
		return nil
	case !defined:
		return datapump.ErrNewSpace
	}
	before := len(p.open.messages)
	var err error
	if p.open.messages, err = p.encode(p.open.messages, known.def, c); err != nil {
		return err
	}
	if c.Op == space.Dropped {
		p.setSpace(c.Space, knownSpace{})
	} else if !known.sent && len(p.open.messages) > before {
		p.setSpace(c.Space, knownSpace{known.def, true})
	}
	return nil
}

// encode appends the messages of a change to dst. It fails with a *datapump.RefusedError.
func (p *plan) encode(dst []Message, def *space.Definition, c *space.Change) ([]Message, error) {
	var err error
	p.encoded, err = p.sink.cfg.Encoder.Append(p.encoded[:0], &broker.Event{
		Partition: p.id, History: p.mark.History, Space: def, Change: c, Snapshot: p.snapshot, Time: p.now,
	})
	for i := 0; i < len(p.encoded) && err == nil; i++ {
		dst = append(dst, Message{Message: p.encoded[i], Space: def.Name, Partition: p.id, EntryKey: c.Key, seq: c.Seq})
		err = p.sink.cfg.Log.Check(&dst[len(dst)-1])
	}
	if err != nil {
		return dst, &datapump.RefusedError{Partition: p.id, Seq: c.Seq, Err: err}
	}
	return dst, nil
}

// setSpace records a space, or forgets it if known is zero.
func (p *plan) setSpace(id space.ID, known knownSpace) {
	if !p.copied {
		p.spaces, p.copied = maps.Clone(p.spaces), true
	}
	if known.def != nil {
		p.spaces[id], p.open.updates[spaceKey(p.id, id)] = known, known.encode()
	} else if _, had := p.spaces[id]; had {
		delete(p.spaces, id)
		p.open.updates[spaceKey(p.id, id)] = nil
	}
}

// addResets adds a reset for each space of which consumers may have entries, and forgets all spaces.
func (p *plan) addResets() error {
	for _, id := range slices.Sorted(maps.Keys(p.spaces)) {
		reset := broker.ResetChange(id, p.snapshot)
		if p.lacksRoom(&reset, true) {
			p.seal()
		}
		if err := p.addChange(&reset); err != nil {
			return err
		}
	}
	return nil
}

func (p *plan) addLetter(l *datapump.DeadLetter) error {
	if p.letterBytes += len(l.Change) + letterOverhead; p.sink.state.letterBytes+p.letterBytes > maxLetterBytes {
		return errTooManyLetters
	}
	p.open.updates[letterKey(p.id, l.Seq)] = encodeLetter(l)
	return nil
}
