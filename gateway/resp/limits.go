package resp

// shortestLine is the minimum for Limits.Inline and Limits.PreAuthBulk, in bytes. The reader
// accepts header lines up to this length without checking the limit.
const shortestLine = 10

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

func (l Limits) withDefaults() Limits {
	set := func(field *int, value int) {
		if *field <= 0 {
			*field = value
		}
	}
	set(&l.Args, 1<<20)
	set(&l.Bulk, 8<<20)
	set(&l.Inline, 64<<10)
	set(&l.Request, 16<<20)
	set(&l.PreAuthArgs, 10)
	set(&l.PreAuthBulk, 16<<10)
	l.Inline, l.PreAuthBulk = max(l.Inline, shortestLine), max(l.PreAuthBulk, shortestLine)
	set(&l.Queue, 16<<10)
	set(&l.QueueBytes, 16<<20)
	return l
}
