package respclient

import (
	"bufio"
	"errors"
	"fmt"
	"io"
)

// maxSize limits the bytes of a string and the items of an aggregate. It is Redis' limit for a string.
const maxSize = 512 << 20

// ErrMalformed is wrapped by the errors for bytes that are not RESP.
var ErrMalformed = errors.New("respclient: malformed reply")

// Header is the first line of a value.
type Header struct {
	// Kind is the first byte, such as '+', '-', ':', '$' or '*'.
	Kind byte
	// Size is the number of bytes of a string or items of an aggregate that follow, or -1 for a null.
	// A map counts its keys and its values.
	Size int
	// Text is the rest of the line if nothing follows it, as for a status, an error or a number. It is
	// valid until the next read.
	Text []byte
}

// ReadHeader reads the first line of a value, which must fit into the buffer of in. The end of the
// input is io.EOF before a line, and io.ErrUnexpectedEOF within one.
func ReadHeader(in *bufio.Reader) (Header, error) {
	line, err := in.ReadSlice('\n')
	if err != nil || len(line) < 3 || line[len(line)-2] != '\r' {
		return Header{}, lineError(line, err)
	}
	kind, rest := line[0], line[1:len(line)-2]
	switch kind {
	case '+', '-', ':', ',', '#', '(':
		return Header{Kind: kind, Text: rest}, nil
	case '_':
		return Header{Kind: kind, Size: -1}, nil
	case '$', '=', '*', '~', '>', '%':
		size, ok := parseSize(rest)
		if kind == '%' && size > 0 {
			size *= 2
		}
		if ok {
			return Header{Kind: kind, Size: size}, nil
		}
	}
	return Header{}, lineError(line, nil)
}

func lineError(line []byte, err error) error {
	switch {
	case errors.Is(err, bufio.ErrBufferFull):
		return fmt.Errorf("%w: a line of more than %d bytes", ErrMalformed, len(line))
	case err == nil:
		return fmt.Errorf("%w: the line %.40q", ErrMalformed, line)
	case len(line) > 0:
		return withinReply(err)
	}
	return err
}

// parseSize parses a number from -1 to maxSize.
func parseSize(digits []byte) (size int, ok bool) {
	if string(digits) == "-1" {
		return -1, true
	}
	for _, c := range digits {
		if c < '0' || c > '9' || size > maxSize/10 {
			return 0, false
		}
		size = 10*size + int(c-'0')
	}
	return size, len(digits) > 0 && size <= maxSize
}

// SkipString discards the string that a header has announced, with its line end. A null has neither.
func SkipString(in *bufio.Reader, size int) error {
	if size < 0 {
		return nil
	}
	if _, err := in.Discard(size); err != nil {
		return withinReply(err)
	}
	for _, want := range []byte("\r\n") {
		got, err := in.ReadByte()
		if err != nil {
			return withinReply(err)
		}
		if got != want {
			return fmt.Errorf("%w: no line end after a string", ErrMalformed)
		}
	}
	return nil
}

// withinReply turns the end of the input into io.ErrUnexpectedEOF.
func withinReply(err error) error {
	if errors.Is(err, io.EOF) {
		return io.ErrUnexpectedEOF
	}
	return err
}
