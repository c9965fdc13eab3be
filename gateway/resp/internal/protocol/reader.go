package protocol

import (
	"bytes"
	"errors"
	"io"
)

const (
	// ReaderMinBuffer is the read buffer size of a new or idle connection.
	ReaderMinBuffer = 4 << 10
	// ReaderMaxBuffer is the size to which the buffer grows for a busy pipeline. It grows further
	// only for a single command that is larger.
	ReaderMaxBuffer = 64 << 10
	// readerMaxBatch limits the commands in one batch, and so the replies in one write.
	readerMaxBatch = 1024
	// readerKeepArgs is the most argument slots kept between batches (24 bytes each).
	readerKeepArgs = 8 << 10
	// readerShrinkAfter is the number of consecutive small reads after which a buffer shrinks back
	// to ReaderMaxBuffer. A client that keeps sending large values keeps its buffer.
	readerShrinkAfter = 16
	// readerEmptyReads limits consecutive reads that return neither data nor an error.
	readerEmptyReads = 100
)

// Reader is an incremental, zero-copy parser for commands, both RESP arrays and inline lines.
//
// Next returns all complete commands in the buffer, so a pipeline costs one read and one write.
// Arguments are slices of the buffer, and a command that fits is neither copied nor allocated.
//
// Reparsing a command from its start after every read would take quadratic time for a large value
// that arrives in small pieces. The Reader therefore saves its position: the arguments parsed so
// far, the length it is waiting for, and how far it has searched for a line end. Each byte is
// examined at most twice, moved to the front of the buffer at most once, and copied an amortized
// constant number of times as the buffer doubles. The buffer doubles only when received bytes fill
// it, so a declared length allocates nothing.
//
// Before authentication, the smaller limits apply and a batch holds one command, because that
// command may be the one that authenticates.
//
// A Reader is not safe for concurrent use.
type Reader struct {
	src           io.Reader
	limits        Limits
	authenticated bool

	buf        []byte
	head, tail int // buf[head:tail] is received and not yet returned

	// State of the partly parsed command. Offsets are relative to head, so they stay valid when the
	// bytes move.
	pos     int       // the next byte to parse
	scanned int       // no line end between pos and here
	missing int       // arguments still to come; 0 between commands
	bulk    int       // length of the argument whose header was read, -1 if none
	spans   []argSpan // arguments complete so far

	cmds []Command
	argv [][]byte // backing of the Args of cmds

	full       bool // the last read filled the space offered to it
	smallReads int  // reads since the buffer was last needed beyond ReaderMaxBuffer
	fault      error
}

// argSpan locates one argument. Its offsets are relative to Reader.head.
type argSpan struct{ from, to int }

// NewReader returns a Reader for src. It starts unauthenticated and allocates its buffer on the
// first read.
func NewReader(src io.Reader, limits Limits) *Reader {
	return &Reader{src: src, limits: limits.withDefaults(), bulk: -1}
}

// SetAuthenticated selects the limits for subsequent commands.
func (r *Reader) SetAuthenticated(yes bool) { r.authenticated = yes }

// Partial reports whether a command has begun but is not complete.
func (r *Reader) Partial() bool { return r.head < r.tail }

// Held returns the size of the buffer in bytes.
func (r *Reader) Held() int { return len(r.buf) }

// Trim releases the buffer unless a command is partly read. The next read starts with a small
// buffer. It is meant for idle connections.
func (r *Reader) Trim() {
	if r.Partial() {
		return
	}
	r.buf, r.head, r.tail = nil, 0, 0
	r.cmds, r.argv, r.spans = nil, nil, nil
}

// Next returns one or more complete commands. It reads from the source, and may block there, only
// if the buffer holds no complete command. The commands and their bytes are valid until the next
// call of Next or Trim.
//
// A *ProtocolError is permanent, and is returned only after all commands that precede it. Errors
// from the source are returned unchanged and are not sticky, so Next can resume after a timeout.
// The end of the stream is io.EOF between commands and io.ErrUnexpectedEOF within one.
func (r *Reader) Next() ([]Command, error) {
	r.release()
	for empty := 0; ; {
		r.parse()
		if len(r.cmds) > 0 {
			return r.cmds, nil
		}
		if r.fault != nil {
			return nil, r.fault
		}
		n, err := r.fill()
		switch {
		case n > 0:
			// An error that came with the bytes is returned again by the next read.
			empty = 0
		case errors.Is(err, io.EOF) && r.Partial():
			return nil, io.ErrUnexpectedEOF
		case err != nil:
			return nil, err
		default:
			if empty++; empty == readerEmptyReads {
				return nil, io.ErrNoProgress
			}
		}
	}
}

// release drops the commands of the previous batch.
func (r *Reader) release() {
	r.cmds = r.cmds[:0]
	if cap(r.argv) > readerKeepArgs {
		r.argv = nil
	}
	if len(r.spans) == 0 && cap(r.spans) > readerKeepArgs {
		r.spans = nil
	}
	r.argv = r.argv[:0]
}

// fill reads once from the source.
func (r *Reader) fill() (int, error) {
	r.makeRoom()
	// Fill a large buffer only to the end of its command plus one ordinary read. Otherwise the
	// commands after a large one could form an equally large batch.
	room := r.buf[r.tail:]
	if most := max(r.need()-r.tail, 0) + ReaderMaxBuffer; len(room) > most {
		room = room[:most]
	}
	n, err := r.src.Read(room)
	r.tail += n
	r.full = n == len(room)
	return n, err
}

// need returns the number of bytes that the current command is known to need, or 0 if that is
// unknown.
func (r *Reader) need() int {
	if r.bulk < 0 {
		return 0
	}
	return r.pos + r.bulk + len("\r\n")
}

// makeRoom moves the unread bytes to the front of the buffer, and resizes the buffer if necessary.
func (r *Reader) makeRoom() {
	unread := r.buf[r.head:r.tail]
	size := len(r.buf)
	switch {
	case size == 0:
		size = ReaderMinBuffer
	case len(unread) == size:
		size *= 2
		if need := r.need(); need > len(r.buf) && need < size {
			size = (need + ReaderMinBuffer - 1) / ReaderMinBuffer * ReaderMinBuffer
		}
	case r.full && size < ReaderMaxBuffer:
		size *= 2
	}
	if size > ReaderMaxBuffer {
		r.smallReads++
		if max(len(unread), r.need()) > ReaderMaxBuffer/2 {
			r.smallReads = 0
		}
		if r.smallReads >= readerShrinkAfter {
			size = ReaderMaxBuffer
		}
	}
	to := r.buf
	if size != len(to) {
		to = make([]byte, size)
	}
	if r.head > 0 || size != len(r.buf) {
		copy(to, unread)
	}
	r.buf, r.head, r.tail = to, 0, len(unread)
}

// parse appends the complete commands in the buffer to cmds, up to one batch.
func (r *Reader) parse() {
	most := readerMaxBatch
	if !r.authenticated {
		most = 1
	}
	for r.fault == nil && len(r.cmds) < most {
		if r.parseWhole() {
			continue
		}
		complete, err := r.step()
		if err != nil {
			r.fault = err
			return
		}
		if !complete {
			return
		}
	}
}

// parseWhole is the fast path for the common case: a complete array that is within the limits. It
// reports whether it parsed one. If not, it has changed nothing, and step handles the input.
func (r *Reader) parseWhole() bool {
	b := r.buf[r.head:r.tail]
	if r.scanned > 0 || !r.authenticated || len(b) == 0 || b[0] != '*' {
		return false
	}
	count, at := shortNumber(b, 1)
	if count == 0 || count > r.limits.Args {
		return false
	}
	argv := r.argv
	for range count {
		if at == len(b) || b[at] != '$' {
			return false
		}
		size, from := shortNumber(b, at+1)
		to := from + size
		if at = to + len("\r\n"); from == 0 || at > len(b) || b[to] != '\r' || b[to+1] != '\n' || size > r.limits.Bulk || to > r.limits.Request {
			return false
		}
		argv = append(argv, b[from:to:to])
	}
	r.cmds = append(r.cmds, Command{Args: argv[len(r.argv):len(argv):len(argv)]})
	r.argv, r.head = argv, r.head+at
	return true
}

// step continues parsing the current command and reports whether it is complete.
func (r *Reader) step() (bool, error) {
	for r.missing == 0 {
		if r.head == r.tail {
			return false, nil
		}
		if r.buf[r.head] != '*' {
			complete, err := r.inline()
			if err != nil || complete {
				return complete, err
			}
			if r.pos > 0 { // an empty line, consumed
				r.consume()
				continue
			}
			return false, nil
		}
		count, ok, err := r.header("mbulk count", "multibulk length")
		if err != nil || !ok {
			return false, err
		}
		if err := r.checkArgs(count); err != nil {
			return false, err
		}
		if count <= 0 { // an empty array is ignored and gets no reply
			r.consume()
			continue
		}
		r.missing = int(count)
	}
	return r.arguments()
}

// arguments reads the bulk strings of an array.
func (r *Reader) arguments() (bool, error) {
	for r.missing > 0 {
		if r.bulk < 0 {
			at := r.head + r.pos
			if at == r.tail {
				return false, nil
			}
			if c := r.buf[at]; c != '$' {
				return false, protocolError(BadFraming, "expected '$', got '%s'", printable(c))
			}
			size, ok, err := r.header("bulk count", "bulk length")
			if err != nil || !ok {
				return false, err
			}
			if err := r.checkBulk(size); err != nil {
				return false, err
			}
			r.bulk = int(size)
		}
		if r.tail-r.head < r.need() {
			return false, nil
		}
		end := r.pos + r.bulk
		if r.buf[r.head+end] != '\r' || r.buf[r.head+end+1] != '\n' {
			return false, protocolError(BadFraming, "expected CRLF behind a bulk of %d bytes", r.bulk)
		}
		r.spans = append(r.spans, argSpan{r.pos, end})
		r.pos, r.bulk = end+len("\r\n"), -1
		r.scanned = r.pos
		r.missing--
	}
	r.emit()
	return true, nil
}

// header parses the line at pos, which is a type byte and a number, and advances past it. It
// returns false if the line is incomplete.
func (r *Reader) header(line, number string) (int64, bool, error) {
	start := r.head + r.pos
	if n, next := shortNumber(r.buf[:r.tail], start+1); next > 0 {
		r.pos = next - r.head
		r.scanned = r.pos
		return int64(n), true, nil
	}
	limit := r.lineLimit()
	end := min(r.tail, start+limit)
	from := max(r.head+r.scanned, start)
	i := bytes.IndexByte(r.buf[from:end], '\r')
	if i < 0 {
		r.scanned = end - r.head
		if end-start == limit {
			return 0, false, protocolError(TooLarge, "too big %s string", line)
		}
		return 0, false, nil
	}
	cr := from + i
	if cr+1 == r.tail {
		r.scanned = cr - r.head
		return 0, false, nil
	}
	n, ok := parseInt(r.buf[start+1 : cr])
	if !ok || r.buf[cr+1] != '\n' {
		return 0, false, protocolError(BadFraming, "invalid %s", number)
	}
	r.pos = cr + 2 - r.head
	r.scanned = r.pos
	return n, true, nil
}

// shortNumber is the fast path for a header: a few digits and a line end, all received. It returns
// the number and the start of the next line, or zeros if b[from:] holds anything else.
func shortNumber(b []byte, from int) (n, next int) {
	i := from
	for ; i < len(b) && b[i]-'0' <= 9 && i-from < shortestLine-len("$\r\n"); i++ {
		n = n*10 + int(b[i]-'0')
	}
	if i == from || i+1 >= len(b) || b[i] != '\r' || b[i+1] != '\n' || b[from] == '0' && i > from+1 {
		return 0, 0
	}
	return n, i + len("\r\n")
}

func (r *Reader) checkArgs(count int64) error {
	switch {
	case count > int64(r.limits.Args):
		return protocolError(TooLarge, "invalid multibulk length")
	case !r.authenticated && count > int64(r.limits.PreAuthArgs):
		return protocolError(Unauthenticated, "unauthenticated multibulk length")
	}
	return nil
}

func (r *Reader) checkBulk(size int64) error {
	switch {
	case size < 0:
		return protocolError(BadFraming, "invalid bulk length")
	case size > int64(r.limits.Bulk):
		return protocolError(TooLarge, "invalid bulk length")
	case !r.authenticated && int64(r.pos)+size > int64(r.limits.PreAuthBulk):
		return protocolError(Unauthenticated, "unauthenticated bulk length")
	case int64(r.pos)+size > int64(r.limits.Request):
		return protocolError(TooLarge, "request larger than %d bytes", r.limits.Request)
	}
	return nil
}

// lineLimit returns the maximum line length in bytes.
func (r *Reader) lineLimit() int {
	if r.authenticated {
		return r.limits.Inline
	}
	return min(r.limits.Inline, r.limits.PreAuthBulk)
}

// inline parses an inline command. For an empty line it advances pos and returns false.
func (r *Reader) inline() (bool, error) {
	if r.buf[r.head] == tlsHandshake {
		return false, errForeignProtocol
	}
	limit := r.lineLimit()
	end := min(r.tail, r.head+limit)
	i := bytes.IndexByte(r.buf[r.head+r.scanned:end], '\n')
	if i < 0 {
		r.scanned = end - r.head
		if r.scanned == limit {
			return false, protocolError(TooLarge, "too big inline request")
		}
		return false, nil
	}
	nl := r.scanned + i
	line := r.buf[r.head : r.head+nl]
	r.pos = nl + 1
	spans, ok := splitInline(r.spans, bytes.TrimSuffix(line, []byte("\r")))
	r.spans = spans
	switch {
	case !ok:
		return false, protocolError(BadQuotes, "unbalanced quotes in request")
	case len(spans) == 0:
		return false, nil
	case isHTTP(line[spans[0].from:spans[0].to]):
		return false, errForeignProtocol
	}
	if err := r.checkArgs(int64(len(spans))); err != nil {
		return false, err
	}
	r.emit()
	return true, nil
}

// emit appends the current command to the batch.
func (r *Reader) emit() {
	first := len(r.argv)
	for _, s := range r.spans {
		r.argv = append(r.argv, r.buf[r.head+s.from:r.head+s.to:r.head+s.to])
	}
	r.cmds = append(r.cmds, Command{Args: r.argv[first:len(r.argv):len(r.argv)]})
	r.consume()
}

// consume discards the bytes up to pos and starts a new command there.
func (r *Reader) consume() {
	r.head += r.pos
	r.pos, r.scanned, r.missing, r.bulk = 0, 0, 0, -1
	r.spans = r.spans[:0]
}

// parseInt reads a decimal number as RESP writes lengths: no plus sign, no
// leading zero, no space.
func parseInt(b []byte) (int64, bool) {
	negative := len(b) > 0 && b[0] == '-'
	if negative {
		b = b[1:]
	}
	if len(b) == 0 || len(b) > 18 {
		return 0, false
	}
	if b[0] == '0' && (len(b) > 1 || negative) {
		return 0, false
	}
	n := int64(0)
	for _, c := range b {
		if c < '0' || c > '9' {
			return 0, false
		}
		n = n*10 + int64(c-'0')
	}
	if negative {
		n = -n
	}
	return n, true
}
