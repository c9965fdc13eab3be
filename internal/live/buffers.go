package live

import (
	"bufio"
	"sync"
)

const (
	// readBytes is the buffer for a client's messages, which are few and short.
	readBytes = 512
	// keptBytes is the largest buffer for writing that is used again.
	keptBytes = 2 * writeBudget
)

// Buffer pools for connections that are being read or written. A parked connection holds no buffer.
var (
	readers = sync.Pool{New: func() any { return bufio.NewReaderSize(nil, readBytes) }}
	buffers = sync.Pool{New: func() any { return new([]byte) }}
)

// getBuffer returns an empty buffer, which is the caller's until putBuffer.
func getBuffer() *[]byte { return buffers.Get().(*[]byte) }

func putBuffer(b *[]byte) {
	if *b = (*b)[:0]; cap(*b) <= keptBytes {
		buffers.Put(b)
	}
}
