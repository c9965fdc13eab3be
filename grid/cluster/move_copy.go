package cluster

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"iter"
	"sync"

	"github.com/spacegrid/spacegrid/grid/replica"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/wire"
)

// The copy of a partition is one stream of bytes, which may be cut anywhere: its export, and
// then for each command that the source has applied since a stamp, a length and the command.
// Changes would not do: kept answers, waiting takes and prepared transactions are none.

// maxTapBytes bounds the commands that a source remembers for a copy. Beyond it the partition is
// written faster than it is copied, and the move is given up.
const maxTapBytes = 128 << 20

var errOutrun = errors.New("the partition is written faster than it is copied (raise the copy rate)")

// commandTap remembers the commands of one partition until they are sent.
type commandTap struct {
	partition space.PartitionID

	mu      sync.Mutex
	stream  []byte
	invalid bool // a command is missing
}

// note runs on the applying goroutine.
func (t *commandTap) note(stamp space.Time, command []byte) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.invalid = t.invalid || len(t.stream) > maxTapBytes; t.invalid {
		t.stream = nil
		return
	}
	t.stream = wire.AppendBytes(binary.AppendVarint(t.stream, int64(stamp)), command)
}

// fills reports whether so many commands wait that the copy has no time to lose.
func (t *commandTap) fills() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.invalid || len(t.stream) > maxTapBytes/32
}

func (t *commandTap) invalidate() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.invalid = true
}

// take returns what has come since the last call.
func (t *commandTap) take() ([]byte, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.invalid {
		return nil, errOutrun
	}
	b := t.stream
	t.stream = nil
	return b, nil
}

// stagedCopy is a copy as far as the target's log has it. Its move and attempt do not change; the
// rest belongs to the goroutine that applies.
type stagedCopy struct {
	move, attempt uint64
	offset        uint64 // bytes so far
	broken        bool   // they are no export

	// The export is restored as it comes, by a coroutine, so that no log entry takes long. Half a
	// partition cannot be written into a snapshot: the parts are kept for that.
	parts  [][]byte
	resume func() (struct{}, bool)
	stop   func()

	p    *space.Partition // nil until the export is whole
	rest []byte           // not read yet
}

// add takes in the bytes at an offset, and reports whether the copy has them now.
func (c *stagedCopy) add(h *groupFSM, offset uint64, data []byte) bool {
	if c.broken || offset != c.offset {
		return !c.broken && offset+uint64(len(data)) == c.offset // a repeat
	}
	c.offset += uint64(len(data))
	if c.p == nil {
		c.restore(h, bytes.Clone(data))
	} else {
		c.rest = append(c.rest, data...)
	}
	for c.p != nil {
		parser := wire.NewParser(c.rest)
		stamp, command := space.Time(parser.Varint()), parser.Bytes(replica.MaxCommandBytes)
		if parser.Err() != nil {
			break // the next part has the rest of it
		}
		c.rest = c.rest[len(c.rest)-parser.Len():]
		c.p.ApplyBytes(stamp, command)
		if h.marked != nil && c.p.Marked() != 0 {
			h.marked(c.p)
		}
	}
	return !c.broken
}

// restore goes on with the export until a part is used up, or the export has ended.
func (c *stagedCopy) restore(h *groupFSM, part []byte) {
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
			}), h.spill)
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
