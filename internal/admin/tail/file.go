package tail

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
)

// maxLineBytes limits a line. It has room for the largest values of both sides, with every byte escaped.
const maxLineBytes = 64 << 20

// ErrFile means that a file is not a complete tail.
var ErrFile = errors.New("tail: the file does not read")

// readLines yields the lines of a file with their numbers, from 1. It ends after an error, which it also yields if the end is
// missing or a structure lacks lines. Lines of whole entries may have been removed.
func readLines(r io.Reader) iter.Seq2[numberedLine, error] {
	return func(yield func(numberedLine, error) bool) {
		in := bufio.NewScanner(r)
		in.Buffer(nil, maxLineBytes)
		var last numberedLine
		for in.Scan() {
			next := numberedLine{number: last.number + 1}
			err := json.Unmarshal(in.Bytes(), &next.Line)
			if err == nil {
				err = next.follows(&last)
			}
			if err != nil {
				yield(next, badLine(next.number, err))
				return
			}
			if last = next; !yield(next, nil) {
				return
			}
		}
		switch err := in.Err(); {
		case err != nil:
			yield(last, badLine(last.number+1, err))
		case last.End == nil:
			yield(last, fmt.Errorf("%w: it has no last line, so it is incomplete (run spacegrid site tail again)", ErrFile))
		}
	}
}

func badLine(number int, err error) error {
	return fmt.Errorf("%w: line %d: %w", ErrFile, number, err)
}

type numberedLine struct {
	Line
	number int
}

// follows reports why a line cannot follow another.
func (l *numberedLine) follows(last *numberedLine) error {
	e, open := l.Entry, last.Entry != nil && last.Entry.More
	switch {
	case (l.Tail != nil) != (l.number == 1):
		return errors.New("a file has one header, in its first line (make one with spacegrid site tail)")
	case l.Tail != nil && l.Tail.Format != format:
		return fmt.Errorf("it has format %d, and this program reads %d", l.Tail.Format, format)
	case last.End != nil:
		return errors.New("it follows the last line")
	case l.Line == Line{}:
		return errors.New("it is of no known kind")
	case open && (e == nil || e.Part != last.Entry.Part+1 || e.Space != last.Entry.Space || !bytes.Equal(e.Key, last.Entry.Key)),
		!open && e != nil && e.Part != 0:
		return errors.New("a structure lacks some of its lines (remove all of them or none)")
	case l.Space != nil && last.Entry != nil:
		return errors.New("a space follows an entry")
	}
	return nil
}
