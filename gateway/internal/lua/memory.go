package lua

import "sync"

// Arguments, results and local variables are bump-allocated from a value stack. A statement releases what it has
// allocated when it ends, except for a return statement, whose values live until the caller's statement ends. What does
// not fit is allocated on the heap.

const (
	// stackValues is the size of the value stack, and reusedFrames the call depth up to which frames are reused.
	stackValues  = 512
	reusedFrames = 16
	// slabLength is the number of objects that a slab allocates at once.
	slabLength = 16
)

// runMemory is the memory that a State keeps from run to run. It is cleared in between.
type runMemory struct {
	values [stackValues]Value
	frames [reusedFrames]frame
	sites  [reusedFrames]callSite
}

var runMemories = sync.Pool{New: func() any { return new(runMemory) }}

// release clears what the run has used of its memory, and returns that to the pool.
func (s *State) release() {
	clear(s.memory.values[:s.peak])
	clear(s.memory.frames[:s.deepest])
	clear(s.memory.sites[:])
	runMemories.Put(s.memory)
}

// temporary returns an empty slice with room for n values, which is valid until the running statement ends.
func (s *State) temporary(n int) []Value {
	start := s.top
	if start+n > stackValues {
		return make([]Value, 0, n)
	}
	s.top += n
	s.peak = max(s.peak, s.top)
	return s.memory.values[start:start:s.top]
}

// Return returns values as the results of a [Native] function.
func (s *State) Return(values ...Value) []Value { return append(s.temporary(len(values)), values...) }

// unusedFrame returns the memory for the frame of the innermost call.
func (s *State) unusedFrame() *frame {
	depth := len(s.calls)
	if depth > reusedFrames {
		return new(frame)
	}
	s.deepest = max(s.deepest, depth)
	return &s.memory.frames[depth-1]
}

// slab allocates small objects in chunks, and never reuses them. One live object keeps its chunk alive, which the limit
// of a run allows for, since that also counts garbage.
type slab[T any] struct{ free []T }

// take returns n zeroed objects.
func (b *slab[T]) take(n int) (taken []T) {
	if n > len(b.free) {
		b.free = make([]T, max(n, slabLength))
	}
	taken, b.free = b.free[:n:n], b.free[n:]
	return taken
}
