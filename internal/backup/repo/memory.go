package repo

import (
	"context"
	"fmt"
)

// MarkBytes is the size of the changes after which a writer should make a mark. A restore to a time holds the changes from
// there to the next mark in memory.
const MarkBytes = 16 << 20

// buffers are the sizes of what a restore holds in memory.
type buffers struct {
	// readAhead is the number of objects that are downloaded at a time.
	readAhead int
	// unmarked is the size of the changes that wait for their mark. Beyond it the mark is looked up first, which reads the
	// objects in between twice.
	unmarked int
	// sort is the size of a part of a snapshot that is sorted and written at a time.
	sort int
}

// buffersFor returns the sizes for a memory limit in bytes, or for none if that is 0.
func buffersFor(memory int64) buffers {
	share := func(divisor, least, most int64) int {
		if memory <= 0 {
			return int(most)
		}
		return int(min(max(memory/divisor, least), most))
	}
	return buffers{readAhead: share(16*objectBytes, 2, 8), unmarked: share(32, 1<<20, 4*MarkBytes), sort: share(64, 1<<20, 64<<20)}
}

// WithMemory returns the same repository, with buffers for a process that has a memory limit in bytes, or none if that is 0.
func (r *Repository) WithMemory(limit int64) *Repository {
	limited := *r
	limited.buffers = buffersFor(limit)
	return &limited
}

// holdsTooMuch reports whether a cutter must know the next mark before it takes an object.
func (r *Repository) holdsTooMuch(cut *cutter, o *logObject) bool {
	return o.Mark == nil && cut.next == nil && cut.unmarked+sizeOf(o.sections) > r.buffers.unmarked
}

// lookAhead tells a cutter the next mark if it would hold too much with an object. The log object last has a mark.
func (r *Repository) lookAhead(ctx context.Context, cut *cutter, o *logObject, last uint64) error {
	if !r.holdsTooMuch(cut, o) {
		return nil
	}
	for number := o.Number + 1; number <= last; number++ {
		h, err := r.head(ctx, number)
		if err != nil {
			return err
		}
		if h.Mark != nil && len(h.Seqs) == len(cut.parts) {
			cut.expect(&h)
			return nil
		}
	}
	return r.damaged(logName(last), fmt.Sprintf("has no mark for the changes of object %d", o.Number))
}

func sizeOf(sections []Section) (bytes int) {
	for i := range sections {
		bytes += sections[i].Bytes()
	}
	return bytes
}
