package respclient

import (
	"bufio"
	"fmt"
	"io"
	"strconv"
	"strings"
)

const (
	// maxDepth limits the nesting of aggregates, and so the recursion. COMMAND DOCS is the deepest reply.
	maxDepth = 32
	// maxReserved is the most items for which an aggregate gets room before they arrive.
	maxReserved = 16
)

// Reply is a whole value. The zero Reply stands for one that has not arrived.
type Reply struct {
	Kind  byte // its first byte
	Null  bool
	Text  string  // of a string, a status, an error or a number
	Items []Reply // of an aggregate; a map has each key followed by its value
}

// Read reads one value, with all that is nested in it. Its errors are those of [ReadHeader].
func Read(in *bufio.Reader) (Reply, error) { return read(in, 0) }

// Failed reports whether r is an error reply.
func (r Reply) Failed() bool { return r.Kind == '-' }

// String abbreviates long strings and arrays.
func (r Reply) String() string {
	switch {
	case r.Kind == 0:
		return "no reply"
	case r.Null:
		return string(r.Kind) + "nil"
	case r.Kind == '$':
		return Abbreviate(r.Text)
	case len(r.Items) > 24:
		return fmt.Sprintf("%c%v and %d more", r.Kind, r.Items[:4], len(r.Items)-4)
	case r.Text == "":
		return fmt.Sprintf("%c%v", r.Kind, r.Items)
	}
	return string(r.Kind) + r.Text
}

// Abbreviate returns a string for a report: shortened if it is long, and quoted if it needs escapes.
func Abbreviate(s string) string {
	if len(s) > 48 {
		return fmt.Sprintf("%q(%d bytes)", s[:16], len(s))
	}
	if quoted := strconv.Quote(s); s == "" || len(quoted) != len(s)+2 {
		return quoted
	}
	return s
}

func read(in *bufio.Reader, depth int) (Reply, error) {
	h, err := ReadHeader(in)
	if err != nil {
		return Reply{}, err
	}
	r := Reply{Kind: h.Kind, Null: h.Size < 0, Text: string(h.Text)}
	switch {
	case r.Null:
		return r, nil
	case h.Kind == '$' || h.Kind == '=':
		r.Text, err = readString(in, h.Size)
		return r, err
	case h.Size == 0:
		return r, nil
	case depth == maxDepth:
		return Reply{}, fmt.Errorf("%w: more than %d nested aggregates", ErrMalformed, maxDepth)
	}
	r.Items = make([]Reply, 0, min(h.Size, maxReserved))
	for range h.Size {
		item, err := read(in, depth+1)
		if err != nil {
			return Reply{}, withinReply(err)
		}
		r.Items = append(r.Items, item)
	}
	return r, nil
}

func readString(in *bufio.Reader, size int) (string, error) {
	if size <= in.Buffered() {
		b, _ := in.Peek(size) // cannot fail, since the bytes are buffered
		text := string(b)
		return text, SkipString(in, size)
	}
	var text strings.Builder
	if _, err := io.CopyN(&text, in, int64(size)); err != nil {
		return "", withinReply(err)
	}
	return text.String(), SkipString(in, 0)
}
