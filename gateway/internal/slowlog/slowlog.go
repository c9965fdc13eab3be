// Package slowlog keeps the latest slow commands of a Redis port, shortened and without secrets.
//
// On an overloaded member every command is slow. So the [Log] is a ring whose entries reuse their memory, and
// arguments are formatted only when the log is read. The package reads no clock.
package slowlog

import (
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// DefaultThresholdMicros is the time from which a command is slow by default, as in Redis.
	DefaultThresholdMicros = 10_000
	// DefaultLen is how many entries a log keeps by default, as in Redis.
	DefaultLen = 128
	// MaxLen limits the entries of a log, and with that its memory to about 25 MiB.
	MaxLen = 4096
	// MaxArgs limits the arguments that an entry keeps, as in Redis.
	MaxArgs = 32
	// MaxArgBytes limits each of them, and the name of the client.
	MaxArgBytes = 128
)

// Call describes a slow command, apart from its arguments.
type Call struct {
	At   time.Time // when it ended
	Took time.Duration
	// Batch is the number of commands that ran together in that time, including this one.
	Batch int

	Client     uint64
	Addr       net.Addr
	Name, User string
}

// Entry is a command in the log.
type Entry struct {
	Call

	ID   int64 // from 0; a reset does not repeat IDs
	Args []string
}

// Log is a slow log. It is safe for concurrent use.
type Log struct {
	thresholdMicros atomic.Int64

	mu struct {
		sync.Mutex
		ring   []record // grows to maxLen
		oldest int      // index in ring
		maxLen int
		nextID int64
	}
}

// record is the stored form of an Entry.
type record struct {
	Call

	id    int64
	args  int   // how many the command had
	sizes []int // the full size of each kept argument
	bytes []byte
}

// New returns an empty log with the default settings.
func New() *Log {
	l := &Log{}
	l.SetThresholdMicros(DefaultThresholdMicros)
	l.SetMaxLen(DefaultLen)
	return l
}

// ThresholdMicros returns the time from which a command is slow. If it is negative, none is.
func (l *Log) ThresholdMicros() int64 { return l.thresholdMicros.Load() }

// SetThresholdMicros changes the threshold.
func (l *Log) SetThresholdMicros(micros int64) { l.thresholdMicros.Store(micros) }

// IsSlow reports whether a duration reaches the threshold.
func (l *Log) IsSlow(took time.Duration) bool {
	threshold := l.ThresholdMicros()
	return threshold >= 0 && took.Microseconds() >= threshold
}

// MaxLen returns how many entries the log keeps.
func (l *Log) MaxLen() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.mu.maxLen
}

// SetMaxLen makes the log keep n entries, but at most [MaxLen]. It drops the oldest ones beyond that.
func (l *Log) SetMaxLen(n int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	m := &l.mu
	m.maxLen = int(min(n, MaxLen))
	inOrder := slices.Concat(m.ring[m.oldest:], m.ring[:m.oldest])
	m.ring, m.oldest = slices.Clone(inOrder[max(0, len(inOrder)-m.maxLen):]), 0
}

// Add logs a command, and drops the oldest entry if the log is full. It does not keep args.
func (l *Log) Add(call Call, args [][]byte) {
	if len(call.Name) > MaxArgBytes {
		call.Name = strings.Clone(call.Name[:MaxArgBytes])
	}
	kept := args
	if len(args) > MaxArgs {
		kept = args[:MaxArgs-1]
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	r := l.nextLocked()
	if r == nil {
		return
	}
	*r = record{Call: call, id: l.mu.nextID, args: len(args), sizes: r.sizes[:0], bytes: r.bytes[:0]}
	l.mu.nextID++
	for i, arg := range kept {
		if IsSecret(args, i) {
			arg = []byte(Redacted)
		}
		r.sizes, r.bytes = append(r.sizes, len(arg)), append(r.bytes, arg[:min(len(arg), MaxArgBytes)]...)
	}
}

// nextLocked returns the record to overwrite, or nil if the log keeps none.
func (l *Log) nextLocked() *record {
	m := &l.mu
	switch {
	case m.maxLen == 0:
		return nil
	case len(m.ring) < m.maxLen:
		m.ring = append(m.ring, record{})
		return &m.ring[len(m.ring)-1]
	}
	r := &m.ring[m.oldest]
	m.oldest = (m.oldest + 1) % len(m.ring)
	return r
}

// Len returns the number of entries.
func (l *Log) Len() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.mu.ring)
}

// Latest returns up to n entries, newest first. The caller may keep them.
func (l *Log) Latest(n int) []Entry {
	l.mu.Lock()
	defer l.mu.Unlock()
	ring := l.mu.ring
	entries := make([]Entry, min(n, len(ring)))
	for i := range entries {
		entries[i] = ring[(l.mu.oldest+len(ring)-1-i)%len(ring)].entry()
	}
	return entries
}

func (r *record) entry() Entry {
	e, rest := Entry{Call: r.Call, ID: r.id}, r.bytes
	for _, size := range r.sizes {
		kept := min(size, MaxArgBytes)
		arg := string(rest[:kept])
		if size > kept {
			arg += "... (" + strconv.Itoa(size-kept) + " more bytes)"
		}
		e.Args, rest = append(e.Args, arg), rest[kept:]
	}
	if more := r.args - len(r.sizes); more > 0 {
		e.Args = append(e.Args, "... ("+strconv.Itoa(more)+" more arguments)")
	}
	return e
}

// Reset drops all entries.
func (l *Log) Reset() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.ring, l.mu.oldest = nil, 0
}
