package space

import (
	"errors"
	"slices"
	"sort"
	"sync/atomic"

	"github.com/spacegrid/spacegrid/internal/sys/prefetch"
)

// ErrTrimmed is returned when the changes asked for are no longer in the
// changelog. The reader has to start over from the entries themselves.
var ErrTrimmed = errors.New("space: these changes have been trimmed (read the entries, then follow from there)")

// ErrAhead is returned when a reader's position lies above the last change: it
// has seen changes that this replica does not have yet, or never will.
var ErrAhead = errors.New("space: position is ahead of this replica (wait for it to catch up, or check the history)")

const (
	changelogChunkMin = 4 << 10  // an idle partition costs little
	changelogChunkMax = 64 << 10 // offsets in a chunk have 16 bits
	// A reader passes fewer than skipFrames frames to find one, unless those of its chunk average under shortFrame bytes.
	skipFrames = 8
	shortFrame = 32
)

// Changelog keeps the recent changes of a partition, encoded, in the order of
// Seq. The partition's writer appends and trims; any number of readers read
// beside it without a lock. Chunks never change once written, so what a reader
// got stays valid as long as the reader keeps it. The oldest may lie outside of
// memory: see Spill.
//
// Deprecated: It is internal to the grid.
type Changelog struct {
	chunks atomic.Pointer[[]*changeChunk]
	last   atomic.Uint64 // published last Seq
	end    atomic.Int64  // size, as of the last publish or the last chunk's beginning
	// next is the writer's: the Seq that the next append must have.
	next   Seq
	size   int64                           // the writer's: encoded size of all changes since the changelog began
	room   []byte                          // the writer's: what is free of the last chunk
	buf    []byte                          // writer's scratch
	recent *recentValues                   // the writer's; nil: there were none
	_      [2*prefetch.LineBytes - 96]byte // so that all before buf is one cache line, and no other's
}

type changeChunk struct {
	first  Seq   // Seq of the first frame
	before int64 // encoded size of all changes before it
	// used is set before there is a chunk behind this one. A reader stops by Seq and never
	// looks at it.
	used int
	lies atomic.Pointer[chunkPlace]
	// offsets is a skip table. From its second element on, it has the offset of each frame whose Seq is a multiple of
	// skipFrames, as far as there is room. The writer sets an element before it publishes that frame.
	offsets []uint16
}

// chunkPlace is where the bytes of a chunk are: in buf, or where load reads them from.
type chunkPlace struct {
	buf  []byte
	load func() ([]byte, error)
}

// seek returns the frames of the chunk from a change on, which has been published.
func (c *changeChunk) seek(to Seq) (frames, error) {
	b, err := c.bytes()
	if err != nil {
		return frames{}, err
	}
	at, seq := 0, c.first
	if i := min(c.skipIndex(to), len(c.offsets)-1); i > 0 {
		at, seq = int(c.offsets[i]), (c.first/skipFrames+Seq(i))*skipFrames
	}
	for ; seq < to; seq++ {
		at += frameLen(b[at:])
	}
	return frames{chunk: b, rest: b[at:]}, nil
}

func (c *changeChunk) skipIndex(seq Seq) int { return int(seq/skipFrames - c.first/skipFrames) }

func (c *changeChunk) bytes() ([]byte, error) {
	at := c.lies.Load()
	if at.load != nil {
		return at.load()
	}
	return at.buf, nil
}

// newChangelog returns an empty changelog whose first change will be after+1.
func newChangelog(after Seq) *Changelog {
	l := &Changelog{next: after + 1}
	l.chunks.Store(new([]*changeChunk))
	l.last.Store(uint64(after))
	return l
}

// append adds a change without publishing it.
func (l *Changelog) append(c *Change) {
	if c.Seq != l.next {
		panic("space: changelog append out of order")
	}
	var frame []byte
	size := 0
	switch {
	case len(c.Key)+len(c.Value)+len(c.Element)+len(c.Before)+len(c.Extra)+frameMargin > len(l.room):
		l.buf = appendFrame(l.buf[:0], c)
		if len(l.room) < len(l.buf) {
			l.grow(len(l.buf))
		}
		frame = l.room[:copy(l.room, l.buf)]
	case len(c.Before) < sharedFrom:
		frame = appendFrame(l.room[:0], c)
	default:
		if l.recent == nil {
			l.recent = new(recentValues)
		}
		chunks := *l.chunks.Load()
		frame, size = l.recent.frame(chunks[len(chunks)-1].lies.Load().buf, l.room, c)
	}
	if l.next%skipFrames == 0 {
		l.noteOffset()
	}
	l.room = l.room[len(frame):]
	l.size += int64(max(size, len(frame)))
	l.next++
}

// noteOffset enters the frame that is being appended into the skip table of its chunk.
func (l *Changelog) noteOffset() {
	chunks := *l.chunks.Load()
	tail := chunks[len(chunks)-1]
	if i := tail.skipIndex(l.next); i < len(tail.offsets) {
		tail.offsets[i] = uint16(len(tail.lies.Load().buf) - len(l.room))
	}
}

// grow begins a chunk that has room for a frame of some bytes.
func (l *Changelog) grow(frame int) {
	chunks, size := *l.chunks.Load(), changelogChunkMin
	if n := len(chunks); n > 0 {
		buf := chunks[n-1].lies.Load().buf // the last one is always in memory
		chunks[n-1].used, size = len(buf)-len(l.room), min(2*len(buf), changelogChunkMax)
	}
	l.room = make([]byte, max(size, frame))
	l.end.Store(l.size)
	if l.recent != nil {
		*l.recent = recentValues{}
	}
	tail := &changeChunk{first: l.next, before: l.size, offsets: make([]uint16, size/(skipFrames*shortFrame))}
	tail.lies.Store(&chunkPlace{buf: l.room})
	// A fresh slice: readers may hold the old one.
	grown := append(slices.Clip(chunks), tail)
	l.chunks.Store(&grown)
}

// publish makes everything appended so far visible to readers.
func (l *Changelog) publish() {
	l.end.Store(l.size)
	l.last.Store(uint64(l.next - 1))
}

// trim drops the chunks whose changes all lie at or below floor.
func (l *Changelog) trim(floor Seq) {
	chunks := *l.chunks.Load()
	n := 0
	for n+1 < len(chunks) && chunks[n+1].first <= floor+1 {
		n++
	}
	// The tail goes too when everything in it is trimmed: an idle partition
	// keeps nothing.
	if n+1 == len(chunks) && l.next <= floor+1 {
		n, l.room = n+1, nil
	}
	if n > 0 {
		rest := slices.Clone(chunks[n:])
		l.chunks.Store(&rest)
	}
}

// Last returns the Seq of the last change that readers can see.
func (l *Changelog) Last() Seq { return Seq(l.last.Load()) }

// Bytes returns the encoded size of the changes kept. They take less where they share values.
func (l *Changelog) Bytes() int64 { return l.above(*l.chunks.Load()) }

// Len returns how many changes are kept.
func (l *Changelog) Len() uint64 {
	last, chunks := l.Last(), *l.chunks.Load()
	if len(chunks) == 0 || chunks[0].first > last {
		return 0
	}
	return uint64(last - chunks[0].first + 1)
}

// Memory returns how much of Bytes is in memory.
func (l *Changelog) Memory() int64 {
	chunks := *l.chunks.Load()
	return l.above(chunks[spilled(chunks):])
}

// above returns the size of the changes from the first of chunks on.
func (l *Changelog) above(chunks []*changeChunk) int64 {
	if len(chunks) == 0 {
		return 0
	}
	return l.end.Load() - chunks[0].before
}

// spilled returns how many of chunks are not in memory: it is always the oldest.
func spilled(chunks []*changeChunk) int {
	return sort.Search(len(chunks), func(i int) bool { return chunks[i].lies.Load().load == nil })
}

// Spill takes the oldest changes out of memory, n bytes of them or a little more, as far
// as they are in chunks that are complete. keep puts a copy of a chunk elsewhere and
// returns what reads it back, which may be called at any time by any goroutine and must
// return the same bytes. An error of keep ends Spill, with that chunk still in memory;
// one of what reads back is returned by Read. One goroutine at a time may call Spill,
// beside the writer and readers. It blocks as keep does and returns what it has moved.
func (l *Changelog) Spill(n int64, keep func(chunk []byte) (load func() ([]byte, error), err error)) (moved int64, err error) {
	chunks := *l.chunks.Load()
	for i := spilled(chunks); i < len(chunks)-1 && moved < n; i++ {
		c := chunks[i]
		load, err := keep(c.lies.Load().buf[:c.used])
		if err != nil {
			return moved, err
		}
		c.lies.Store(&chunkPlace{load: load})
		moved += chunks[i+1].before - c.before
	}
	return moved, nil
}

// Read appends changes after the given Seq to dst, in order, until about
// maxBytes of them are there or the last one is reached; it never stops inside
// a command. It fails with ErrTrimmed or ErrAhead, or with what came of reading changes
// that were spilled; it blocks for those alone. It may run beside the writer. The
// changes alias memory that is never written again.
func (l *Changelog) Read(dst []Change, after Seq, maxBytes int) ([]Change, error) {
	last := Seq(l.last.Load())
	chunks := *l.chunks.Load()
	switch {
	case after == last:
		return dst, nil
	case after > last:
		return dst, ErrAhead
	case len(chunks) == 0 || chunks[0].first > after+1:
		return dst, ErrTrimmed
	}
	at, exact := slices.BinarySearchFunc(chunks, after+1, func(c *changeChunk, s Seq) int {
		switch {
		case c.first < s:
			return -1
		case c.first > s:
			return 1
		}
		return 0
	})
	if !exact {
		at--
	}
	size := 0
	for seq := after + 1; at < len(chunks); at++ {
		end := last + 1
		if at+1 < len(chunks) {
			end = min(end, chunks[at+1].first)
		}
		frames, err := chunks[at].seek(seq)
		if err != nil {
			return dst, err
		}
		if at+1 < len(chunks) {
			fetch(frames.rest, maxBytes-size)
		}
		for ; seq < end; seq++ {
			if len(dst) == cap(dst) { // append would grow a large slice by a quarter, and so copy it five times over
				dst = slices.Grow(dst, len(dst))
			}
			dst = append(dst, Change{})
			c := &dst[len(dst)-1]
			n, ok := frames.next(c)
			if !ok || c.Seq != seq {
				panic("space: changelog holds a damaged change")
			}
			if size += n; size >= maxBytes && c.More == 0 {
				return dst, nil
			}
		}
		if seq > last {
			break
		}
	}
	return dst, nil
}

// readSpace is Read for the changes of one space up to a Seq, and decodes no others. It also returns the last Seq that it has
// passed, which is never between two of the space's changes in a command.
func (l *Changelog) readSpace(dst []Change, id ID, after, through Seq, maxBytes int) ([]Change, Seq, error) {
	last := Seq(l.last.Load())
	chunks := *l.chunks.Load()
	switch through = min(through, last); {
	case after > last:
		return dst, after, ErrAhead
	case after >= through:
		return dst, after, nil
	case len(chunks) == 0 || chunks[0].first > after+1:
		return dst, after, ErrTrimmed
	}

	at := sort.Search(len(chunks), func(i int) bool { return chunks[i].first > after+1 }) - 1
	for seq, size := after+1, 0; seq <= through; at++ {
		frames, err := chunks[at].seek(seq)
		if err != nil {
			return dst, seq - 1, err
		}
		for ; seq <= through && (at+1 == len(chunks) || seq < chunks[at+1].first); seq++ {
			if frames.skipUnless(id) {
				continue
			}
			dst = append(dst, Change{})
			c := &dst[len(dst)-1]
			n, ok := frames.next(c)
			if !ok || c.Seq != seq {
				panic("space: changelog holds a damaged change")
			}
			if size += n; size >= maxBytes {
				through = min(through, seq+Seq(c.More))
			}
		}
	}
	return dst, through, nil
}

// any reports whether fn holds for a change of a space after the given one, published or not. It decodes no change of
// another space. Only the writer may call it, and fn must not keep the change.
func (l *Changelog) any(after Seq, id ID, fn func(*Change) bool) bool {
	if after+1 >= l.next {
		return false
	}
	chunks := *l.chunks.Load()
	at := sort.Search(len(chunks), func(i int) bool { return chunks[i].first > after+1 }) - 1
	if at < 0 {
		panic("space: the changelog lacks changes above its floor")
	}
	var c *Change
	for seq := after + 1; at < len(chunks); at++ {
		end := l.next
		if at+1 < len(chunks) {
			end = chunks[at+1].first
		}
		frames, err := chunks[at].seek(seq)
		if err != nil {
			panic("space: the changelog lacks changes above its floor: " + err.Error())
		}
		for ; seq < end; seq++ {
			if frames.skipUnless(id) {
				continue
			}
			if c == nil {
				c = new(Change)
			}
			*c = Change{}
			if _, ok := frames.next(c); !ok || c.Seq != seq {
				panic("space: changelog holds a damaged change")
			}
			if fn(c) {
				return true
			}
		}
	}
	return false
}

// fetch brings the first n bytes of a complete chunk into the processor's cache, all at once. Who decodes
// them would wait for one after the other: each length says where the next one is.
//
//go:noinline
func fetch(b []byte, n int) (sum byte) {
	const lineBytes = 64
	for i := 0; i < min(len(b), n, changelogChunkMax); i += lineBytes {
		sum += b[i]
	}
	return sum
}
