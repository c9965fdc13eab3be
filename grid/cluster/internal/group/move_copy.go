package group

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"iter"
	"sync"

	"github.com/spacegrid/spacegrid/grid/internal/replica"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/network/wire"
)

// The copy of a partition is a byte stream that can be split anywhere. It starts with the
// partition's export, followed by a timestamp, a length and a body for each command that the source
// has applied since. Shipping changes would not be enough, because deduplication records, blocked
// takes and prepared transactions do not appear in the changelog.

// maxTapBytes limits the commands that a source buffers for a copy. Beyond it, the partition is
// being written faster than it is copied, and the move is aborted.
const maxTapBytes = 128 << 20

// maxTappedBytes limits one command of a copy. The part of a one-phase commit comes with its reply.
const maxTappedBytes = 3 * replica.MaxCommandBytes

// ErrOutrun means that a copy has lost a command, or cannot catch up.
var ErrOutrun = errors.New("the partition is written faster than it is copied (raise the copy rate)")

// CommandTap buffers the applied commands of one partition until they are sent to the target.
type CommandTap struct {
	Partition space.PartitionID

	mu      sync.Mutex
	stream  []byte
	invalid bool // a command is missing
}

// note appends a command. It runs on the apply goroutine.
func (t *CommandTap) note(stamp space.Time, command []byte) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.invalid = t.invalid || len(t.stream) > maxTapBytes; t.invalid {
		t.stream = nil
		return
	}
	t.stream = wire.AppendBytes(binary.AppendVarint(t.stream, int64(stamp)), command)
}

// Fills reports whether the backlog is so large that the copy must stop yielding to requests.
func (t *CommandTap) Fills() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.invalid || len(t.stream) > maxTapBytes/32
}

func (t *CommandTap) invalidate() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.invalid = true
}

// Take drains the buffer. It fails if a command is missing.
func (t *CommandTap) Take() ([]byte, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.invalid {
		return nil, ErrOutrun
	}
	b := t.stream
	t.stream = nil
	return b, nil
}

// stagedCopy is the part of a copy that the target has applied so far. move and attempt are
// immutable; the other fields are owned by the apply goroutine.
type stagedCopy struct {
	move, attempt uint64
	offset        uint64 // bytes so far
	broken        bool   // the bytes are not a valid export

	// A coroutine restores the export incrementally, so that no single log entry takes long to apply.
	// A half-restored partition cannot be written to a snapshot, so the raw parts are kept for that.
	parts  [][]byte
	resume func() (struct{}, bool)
	stop   func()

	p    *space.Partition // nil until the export is complete
	rest []byte           // bytes not consumed yet
}

// add appends the bytes at an offset, and reports whether the copy now has them.
func (c *stagedCopy) add(h *FSM, offset uint64, data []byte) bool {
	if c.broken || offset != c.offset {
		return !c.broken && offset+uint64(len(data)) == c.offset // a duplicate
	}
	c.offset += uint64(len(data))
	if c.p == nil {
		c.restore(h, bytes.Clone(data))
	} else {
		c.rest = append(c.rest, data...)
	}
	for c.p != nil {
		parser := wire.NewParser(c.rest)
		stamp, command := space.Time(parser.Varint()), parser.Bytes(maxTappedBytes)
		if parser.Err() != nil {
			break // the command continues in the next part
		}
		c.rest = c.rest[len(c.rest)-parser.Len():]
		c.p.ApplyBytes(stamp, command)
		if h.Marked != nil && c.p.Marked() != 0 {
			h.Marked(c.p)
		}
	}
	return !c.broken
}

// restore feeds a part to the coroutine, until the part is consumed or the export ends.
func (c *stagedCopy) restore(h *FSM, part []byte) {
	c.parts, c.rest = append(c.parts, part), part
	if c.resume == nil {
		c.resume, c.stop = iter.Pull(func(more func(struct{}) bool) {
			p, err := space.RestoreSpilling(readerFunc(func(b []byte) (int, error) {
				for len(c.rest) == 0 {
					if !more(struct{}{}) {
						return 0, io.ErrUnexpectedEOF
					}
				}
				n := copy(b, c.rest)
				c.rest = c.rest[n:]
				return n, nil
			}), h.Spill)
			c.p, c.broken, c.parts = p, err != nil, nil
		})
	}
	c.resume()
}

// close ends the coroutine. c may be nil.
func (c *stagedCopy) close() {
	if c != nil && c.stop != nil {
		c.stop()
	}
}

type readerFunc func([]byte) (int, error)

func (f readerFunc) Read(b []byte) (int, error) { return f(b) }

// copyWriter appends to a copy.
type copyWriter struct {
	to  *stagedCopy
	fsm *FSM
}

func (w copyWriter) Write(b []byte) (int, error) {
	w.to.add(w.fsm, w.to.offset, b)
	return len(b), nil
}
