package protocol

import (
	"io"
	"math"
	"strconv"
	"unicode/utf8"
)

const (
	// WriterFlush is the buffer size at which replies are flushed before their batch is done. An
	// element of at least this size is written without copying. A connection therefore buffers less
	// than twice this size, however large its replies are.
	WriterFlush = 64 << 10
	// WriterKeep is the largest write buffer that an idle connection keeps.
	WriterKeep = 4 << 10
	// writerErrorText is the longest text of an error or status reply, in bytes.
	writerErrorText = 1 << 10
)

// Writer buffers replies and encodes them for the protocol version that the client chose. In RESP2,
// the RESP3 types are downgraded as in Redis: a map becomes a flat array, a set or push becomes an
// array, a double, big number or verbatim text becomes a bulk string, and a boolean becomes 1 or 0.
//
// The buffer is flushed at the end of the batch, or as soon as it holds 64 KiB. Write errors are
// sticky: the Writer records the first one and discards further output. Handlers do not need to
// check for errors, but one that produces a long reply can call Err to stop early.
//
// The Writer counts elements, so it knows where each reply ends and how many there are. Writing a
// different number of elements than a header announced is a bug in the caller, which is detected at
// the end of the batch.
//
// A Writer is not safe for concurrent use. It does not retain the byte slices passed to it.
type Writer struct {
	dst   io.Writer
	proto int
	buf   []byte
	open  int // elements missing from the current reply; 0 between replies
	made  int // replies completed or begun since the last Begin
	err   error
	// muted discards replies. pushing says that the current message is a push, which is written all the same.
	muted, pushing bool
}

// NewWriter returns a Writer to dst that speaks RESP2.
func NewWriter(dst io.Writer) *Writer { return &Writer{dst: dst, proto: 2} }

// Proto returns the protocol version, 2 or 3.
func (w *Writer) Proto() int { return w.proto }

// SetProto sets the protocol version for subsequent replies. It panics unless version is 2 or 3.
func (w *Writer) SetProto(version int) {
	if version != 2 && version != 3 {
		panic("resp: protocol version " + strconv.Itoa(version))
	}
	w.proto = version
}

// Err returns the first write error, if any.
func (w *Writer) Err() error { return w.err }

// Begin resets the reply count.
func (w *Writer) Begin() { w.made = 0 }

// Replies returns how many replies were made since Begin, and whether the last
// of them is complete.
func (w *Writer) Replies() (made int, complete bool) { return w.made, w.open == 0 }

// Flush writes the buffered replies to dst, and blocks if dst does.
func (w *Writer) Flush() error {
	w.flush()
	return w.err
}

func (w *Writer) flush() {
	if len(w.buf) > 0 {
		w.write(w.buf)
		w.buf = w.buf[:0]
	}
}

// Trim releases the buffer if it is empty and large. It is meant for idle connections.
func (w *Writer) Trim() {
	if len(w.buf) == 0 && cap(w.buf) > WriterKeep {
		w.buf = nil
	}
}

// Held returns the capacity of the buffer in bytes.
func (w *Writer) Held() int { return cap(w.buf) }

// Status appends a simple string such as OK. Line ends in it become spaces.
func (w *Writer) Status(text string) { w.line('+', text) }

// OK appends the status OK.
func (w *Writer) OK() {
	w.buf = append(w.buf, "+OK\r\n"...)
	w.item(0)
}

// Error appends an error reply. text starts with its code, as in "ERR no such key". Line ends
// become spaces and the text is truncated to 1 KiB, so it is safe to quote client input.
func (w *Writer) Error(text string) { w.line('-', text) }

func (w *Writer) line(kind byte, text string) {
	w.buf = append(w.buf, kind)
	w.buf = appendLine(w.buf, text)
	w.buf = append(w.buf, '\r', '\n')
	w.item(0)
}

// Int appends an integer.
func (w *Writer) Int(n int64) {
	if 0 <= n && n < 10 {
		w.buf = append(w.buf, ':', '0'+byte(n), '\r', '\n')
	} else {
		w.buf = appendNumber(w.buf, ':', n)
	}
	w.item(0)
}

// Bulk appends a byte string.
func (w *Writer) Bulk(b []byte) {
	w.buf = appendNumber(w.buf, '$', int64(len(b)))
	if len(b) < WriterFlush {
		w.buf = append(w.buf, b...)
	} else {
		w.flush()
		w.write(b)
	}
	w.buf = append(w.buf, '\r', '\n')
	w.item(0)
}

// BulkString appends a byte string held in a string.
func (w *Writer) BulkString(s string) {
	w.buf = appendNumber(w.buf, '$', int64(len(s)))
	for len(s) >= WriterFlush {
		w.buf = append(w.buf, s[:WriterFlush]...)
		w.flush()
		s = s[WriterFlush:]
	}
	w.buf = append(w.buf, s...)
	w.buf = append(w.buf, '\r', '\n')
	w.item(0)
}

// Null appends a null value.
func (w *Writer) Null() { w.null("$-1\r\n") }

// NullArray appends a null array, which is EXEC's reply when a watched key has changed.
func (w *Writer) NullArray() { w.null("*-1\r\n") }

func (w *Writer) null(resp2 string) {
	if w.proto == 3 {
		resp2 = "_\r\n"
	}
	w.buf = append(w.buf, resp2...)
	w.item(0)
}

// Array starts an array. Its n elements must follow.
func (w *Writer) Array(n int) { w.aggregate('*', n, n) }

// Map starts a map. Its n keys must follow, each followed by its value.
func (w *Writer) Map(n int) { w.aggregate('%', n, 2*n) }

// Set starts a set. Its n elements must follow.
func (w *Writer) Set(n int) { w.aggregate('~', n, n) }

// Push starts an out-of-band message, which does not count as a reply. Its n elements must follow.
// Push panics if a reply is incomplete.
func (w *Writer) Push(n int) {
	if w.open != 0 {
		panic("resp: push within a reply")
	}
	w.pushing = w.muted
	w.aggregate('>', n, n)
	w.made--
}

// aggregate writes the header of a RESP3 aggregate of size n. RESP2 has only arrays, so there it
// starts an array of the given number of elements.
func (w *Writer) aggregate(resp3 byte, n, elements int) {
	if n < 0 {
		panic("resp: aggregate of " + strconv.Itoa(n) + " elements")
	}
	if w.proto == 3 {
		w.buf = appendNumber(w.buf, resp3, int64(n))
	} else {
		w.buf = appendNumber(w.buf, '*', int64(elements))
	}
	w.item(elements)
}

// Double appends a floating-point number in its shortest exact form.
func (w *Writer) Double(f float64) {
	var digits [32]byte
	text := AppendDouble(digits[:0], f)
	if w.proto == 2 {
		w.Bulk(text)
		return
	}
	w.buf = append(w.buf, ',')
	w.buf = append(w.buf, text...)
	w.buf = append(w.buf, '\r', '\n')
	w.item(0)
}

// Bool appends a boolean.
func (w *Writer) Bool(yes bool) {
	n := int64(0)
	text := "#f\r\n"
	if yes {
		n, text = 1, "#t\r\n"
	}
	if w.proto == 2 {
		w.Int(n)
		return
	}
	w.buf = append(w.buf, text...)
	w.item(0)
}

// BigNumber appends an integer of any size, given in decimal digits.
func (w *Writer) BigNumber(digits string) {
	if w.proto == 2 {
		w.BulkString(digits)
		return
	}
	w.line('(', digits)
}

// Verbatim appends a text and its format, three letters such as "txt".
func (w *Writer) Verbatim(format, text string) {
	if len(format) != 3 {
		panic("resp: verbatim format " + strconv.Quote(format))
	}
	if w.proto == 2 {
		w.BulkString(text)
		return
	}
	w.buf = appendNumber(w.buf, '=', int64(len(format)+1+len(text)))
	w.buf = append(w.buf, format...)
	w.buf = append(w.buf, ':')
	w.buf = append(w.buf, text...)
	w.buf = append(w.buf, '\r', '\n')
	w.item(0)
}

// item counts the element just appended. announced is the number of child elements that must follow
// it.
func (w *Writer) item(announced int) {
	if w.open == 0 {
		w.made++
		w.open = 1
	}
	w.open += announced - 1
	if len(w.buf) >= WriterFlush || w.muted && w.open == 0 {
		w.flush()
		w.pushing = w.pushing && w.open > 0
	}
}

func (w *Writer) write(b []byte) {
	if w.err == nil && (!w.muted || w.pushing) {
		_, w.err = w.dst.Write(b)
	}
}

func appendNumber(b []byte, kind byte, n int64) []byte {
	b = append(b, kind)
	b = strconv.AppendInt(b, n, 10)
	return append(b, '\r', '\n')
}

// appendLine appends text with line ends replaced by spaces, truncated at a character boundary if
// it is too long.
func appendLine(b []byte, text string) []byte {
	if len(text) > writerErrorText {
		end := writerErrorText
		for end > writerErrorText-utf8.UTFMax && !utf8.RuneStart(text[end]) {
			end--
		}
		text = text[:end]
	}
	for i := range len(text) {
		c := text[i]
		if c == '\r' || c == '\n' {
			c = ' '
		}
		b = append(b, c)
	}
	return b
}

// AppendDouble writes f as Redis does: inf, -inf and nan in words.
func AppendDouble(b []byte, f float64) []byte {
	switch {
	case math.IsInf(f, 1):
		return append(b, "inf"...)
	case math.IsInf(f, -1):
		return append(b, "-inf"...)
	case math.IsNaN(f):
		return append(b, "nan"...)
	}
	return strconv.AppendFloat(b, f, 'g', -1, 64)
}
