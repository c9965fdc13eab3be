package space

import (
	"encoding/binary"
	"fmt"
	"slices"
	"sort"
	"strings"
)

// A required sink keeps the changelog from being trimmed. If it takes only some spaces, that would also keep
// the changes of all others for as long as it is down. So from LevelOrdered on, a trim that passes such a sink
// first copies the sink's changes to a log of its own, its backlog. A sink that keeps within the changelog's
// retention has none.
//
// Backlogs are replicated state: they are built in Apply, and are part of images and digests.

// maxBacklogStep bounds the changes that one trim examines for a backlog: some tens of milliseconds. Later
// trims examine the rest.
const maxBacklogStep = 1 << 18

// SinkScope tells a trim that a required sink takes only some spaces. It needs LevelOrdered.
//
// Deprecated: It is internal to the grid.
type SinkScope struct {
	Sink SinkID
	// Spaces are their names, separated by commas. The partition resolves them, because it may know a space
	// that its leader does not know yet.
	Spaces string
}

// sinkBacklog has the changes of a sink's spaces after from and up to through, which ends a command and is
// never below the partition's floor.
type sinkBacklog struct {
	sink          SinkID
	from, through Seq
	clock         Time       // at through
	log           *Changelog // sparse: its seqs have gaps, so it is read by readSparse
}

func appendScopes(dst []byte, scopes []SinkScope) []byte {
	for _, s := range scopes {
		dst = appendString(binary.AppendUvarint(dst, uint64(s.Sink)), s.Spaces)
	}
	return dst
}

// readScopes reads the rest of a trim.
func readScopes(from *decoder) (scopes []SinkScope) {
	for len(from.b) > 0 && len(scopes) < MaxSinks {
		scopes = append(scopes, SinkScope{Sink: readSinkID(from), Spaces: from.string()})
	}
	return scopes
}

func readSinkID(from *decoder) SinkID { return SinkID(min(from.uvarint(), uint64(^SinkID(0)))) }

// Backlogs returns the logs that hold trimmed changes for required sinks, by sink. Use them to measure and to
// spill, and ReadBacklog to read. Any goroutine may call it.
func (p *Partition) Backlogs() map[SinkID]*Changelog {
	var logs map[SinkID]*Changelog
	for _, b := range p.sinkBacklogs() {
		if logs == nil {
			logs = map[SinkID]*Changelog{}
		}
		logs[b.sink] = b.log
	}
	return logs
}

// BacklogStart returns the seq after which a sink's backlog begins, or false if it has none. Any goroutine may
// call it.
func (p *Partition) BacklogStart(sink SinkID) (Seq, bool) {
	b, ok := p.backlogOf(sink)
	return b.from, ok
}

// ReadBacklog is Changelog.Read for a sink to which the changelog has answered ErrTrimmed. It skips the changes
// of other spaces. If the backlog ends with such changes, it returns one of space 0 in their place, so that
// the sink can move on to the changelog. It fails with ErrTrimmed if the backlog does not cover after. Any
// goroutine may call it.
func (p *Partition) ReadBacklog(sink SinkID, dst []Change, after Seq, maxBytes int) ([]Change, error) {
	b, ok := p.backlogOf(sink)
	if !ok || after < b.from || after >= b.through {
		return dst, ErrTrimmed
	}
	read, err := b.log.readSparse(dst, after, b.through, maxBytes)
	switch now, ok := p.backlogOf(sink); {
	case !ok || after < now.from: // it was trimmed meanwhile
		return dst, ErrTrimmed
	case err != nil:
		return dst, err
	case len(read) == len(dst):
		return append(dst, Change{Seq: b.through, Op: Updated, At: b.clock}), nil
	}
	return read, nil
}

func (p *Partition) sinkBacklogs() []sinkBacklog {
	if all := p.backlogs.Load(); all != nil {
		return *all
	}
	return nil
}

func (p *Partition) backlogOf(sink SinkID) (sinkBacklog, bool) {
	for _, b := range p.sinkBacklogs() {
		if b.sink == sink {
			return b, true
		}
	}
	return sinkBacklog{}, false
}

// floorForSinks brings the backlogs up to date, and returns how far the changelog can be trimmed, at most to
// wanted, so that no required sink loses a change.
func (p *Partition) floorForSinks(wanted Seq, scopes []SinkScope) Seq {
	scope := func(sink SinkID) int {
		return slices.IndexFunc(scopes, func(s SinkScope) bool { return s.Sink == sink })
	}
	for _, s := range p.sinks {
		if s.Required && scope(s.ID) < 0 {
			wanted = min(wanted, p.neededBacklog(&s).through)
		}
	}
	floor := wanted
	var backlogs []sinkBacklog
	for _, s := range p.sinks {
		if !s.Required {
			continue
		}
		b := p.neededBacklog(&s)
		if at := scope(s.ID); at >= 0 && b.through < wanted {
			p.extendBacklog(&b, min(wanted, b.through+maxBacklogStep), s.Name, strings.Split(scopes[at].Spaces, ","))
		}
		if floor = min(floor, b.through); b.log != nil {
			backlogs = append(backlogs, b)
		}
	}
	if backlogs != nil || p.sinkBacklogs() != nil {
		p.backlogs.Store(new(backlogs)) // before the logs are trimmed: see ReadBacklog
	}
	for _, b := range backlogs {
		b.log.trim(b.from)
	}
	return floor
}

// neededBacklog returns the part of a sink's backlog that lies above its watermark. If there is none, the result
// has no log, and stands where a new backlog would begin.
func (p *Partition) neededBacklog(s *sinkState) sinkBacklog {
	if b, ok := p.backlogOf(s.ID); ok && s.watermark < b.through {
		b.from = max(b.from, s.watermark)
		return b
	}
	start := max(s.watermark, p.floor)
	return sinkBacklog{sink: s.ID, from: start, through: start}
}

// extendBacklog copies whole commands from the changelog until it has passed a seq. If spilled changes cannot
// be read, this replica would differ from the others, so it ends: see Unread.
func (p *Partition) extendBacklog(b *sinkBacklog, to Seq, name string, spaces []string) {
	if b.log == nil {
		b.log = newChangelog(b.from)
	}
	p.log.publish() // what has expired in this command
	var changes []Change
	for b.through < to {
		var err error
		if changes, err = p.log.Read(changes[:0], b.through, changelogChunkMax); err != nil {
			p.unread = fmt.Errorf("space: read the changes that sink %s lacks: %w", name, err)
			break
		}
		for rest := changes; len(rest) > 0 && b.through < to; {
			command := rest[:1+slices.IndexFunc(rest, func(c Change) bool { return c.More == 0 })]
			rest = rest[len(command):]
			b.through, b.clock = command[len(command)-1].Seq, command[len(command)-1].At
			own := slices.DeleteFunc(command, func(c Change) bool { return !p.inScope(&c, name, spaces) })
			for i := range own {
				own[i].More = len(own) - 1 - i
				b.log.appendSparse(&own[i])
			}
		}
	}
	b.log.publish()
}

// inScope reports whether a sink of some spaces needs a change. Of a space that is gone it needs only the end.
// A reader's sink has the reader's name, and may have gained a space that the leader has not heard of.
func (p *Partition) inScope(c *Change, sink string, spaces []string) bool {
	sp := p.space(c.Space)
	if sp == nil || c.Op == Dropped {
		return c.Op == Dropped
	}
	return slices.Contains(spaces, sp.def.Name) || sp.def.Source.Reader == sink && !sp.def.Source.ReadOnly
}

// appendSparse is append for a change whose seq may be above the next one.
func (l *Changelog) appendSparse(c *Change) {
	l.next = c.Seq
	l.append(c)
}

// readSparse is Read for a log whose seqs have gaps. It reads no further than through, which ends a command.
func (l *Changelog) readSparse(dst []Change, after, through Seq, maxBytes int) ([]Change, error) {
	last, chunks := l.Last(), *l.chunks.Load()
	first := sort.Search(len(chunks), func(i int) bool { return chunks[i].first > after }) - 1
	size := 0
	for at := max(first, 0); after < last && at < len(chunks) && chunks[at].first <= last; at++ {
		b, err := chunks[at].bytes()
		if err != nil {
			return dst, err
		}
		if at+1 < len(chunks) {
			b = b[:chunks[at].used]
		}
		for chunk := (frames{chunk: b, rest: b}); len(chunk.rest) > 0; {
			var c Change
			n, ok := chunk.next(&c)
			switch {
			case !ok:
				panic("space: a sink's backlog holds a damaged change")
			case c.Seq > through:
				return dst, nil
			case c.Seq > after:
				dst, size = append(dst, c), size+n
			}
			if c.Seq == last || c.Seq > after && size >= maxBytes && c.More == 0 {
				return dst, nil
			}
		}
	}
	return dst, nil
}
