package protocol

import "io"

// This file has the operations on a Writer that only the port uses. They are functions, because
// package resp has an alias of Writer, which would make every exported method public.

// InReply reports whether w has begun a reply whose elements are not all written.
func InReply(w *Writer) bool { return w.open > 0 }

// CountReply counts a reply without writing one, for a command that is answered with pushes.
func CountReply(w *Writer) { w.made++ }

// WriteEncoded appends an element that another Writer has encoded.
func WriteEncoded(w *Writer, b []byte) {
	if len(b) < WriterFlush {
		w.buf = append(w.buf, b...)
	} else {
		w.flush()
		w.write(b)
	}
	w.item(0)
}

// WriteDoubleText is [Writer.Double] for a number that the caller has formatted.
func WriteDoubleText(w *Writer, text []byte) {
	if w.proto == 3 {
		w.line(',', string(text))
	} else {
		w.Bulk(text)
	}
}

// PushStatus appends a simple string that does not count as a reply. line must have no line ends.
func PushStatus(w *Writer, line []byte) {
	w.pushing = w.muted
	w.buf = append(append(append(w.buf, '+'), line...), '\r', '\n')
	w.item(0)
	w.made--
}

// SetMuted starts or stops discarding replies. It must be called between two replies, and may flush.
func SetMuted(w *Writer, muted bool) {
	if muted {
		w.flush()
	}
	w.muted = muted
}

// Reuse makes w a new Writer to dst. It keeps its buffer, unless that is large.
func Reuse(w *Writer, dst io.Writer) {
	*w = Writer{dst: dst, proto: 2, buf: w.buf[:0]}
	w.Trim()
}
