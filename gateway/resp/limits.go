package resp

import (
	"io"

	"github.com/spacegrid/spacegrid/gateway/resp/internal/protocol"
)

// Limits bounds the memory that one connection can make the server hold. A zero field takes its
// default. Limits are checked against byte positions within a command, so they do not depend on how
// the network splits the bytes into packets.
type Limits struct {
	// Args is the maximum number of arguments of one command, including its name. Default 1 Mi, as
	// in Redis.
	Args int
	// Bulk is the maximum size of an argument, in bytes. Default 8 MiB. That is well above the 1
	// MiB limit of an entry, so that an oversized value usually gets the grid's error, which names
	// the space and the limit. Exceeding Bulk closes the connection.
	Bulk int
	// Inline is the maximum length of an inline command or a header line, in bytes. Default 64 KiB,
	// as in Redis.
	Inline int
	// Request is the maximum size of a command including framing, in bytes, and so bounds the query
	// buffer. Default 16 MiB.
	Request int
	// PreAuthArgs and PreAuthBulk apply until the session is authenticated. PreAuthArgs replaces
	// Args, and PreAuthBulk replaces Bulk, Inline and Request. Defaults 10 and 16 KiB, as in Redis.
	PreAuthArgs int
	PreAuthBulk int
	// Queue is the maximum number of commands between MULTI and EXEC, and QueueBytes is their
	// maximum total size. Defaults 16 Ki and 16 MiB.
	Queue      int
	QueueBytes int
}

// withDefaults fills in the limits of a transaction. The Reader has the defaults of the others.
func (l Limits) withDefaults() Limits {
	orDefault(&l.Queue, 16<<10)
	orDefault(&l.QueueBytes, 16<<20)
	return l
}

// NewReader returns a Reader for src. It starts unauthenticated and allocates its buffer on the
// first read.
func NewReader(src io.Reader, limits Limits) *Reader {
	return protocol.NewReader(src, protocol.Limits{
		Args: limits.Args, Bulk: limits.Bulk, Inline: limits.Inline, Request: limits.Request,
		PreAuthArgs: limits.PreAuthArgs, PreAuthBulk: limits.PreAuthBulk,
	})
}
