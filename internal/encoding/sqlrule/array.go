package sqlrule

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/encoding/sqltype"
)

// maxDimensions is PostgreSQL's limit for an array.
const maxDimensions = 6

var (
	errRagged = errors.New("the lists in an array have one length for each dimension, and only the outermost may be empty")
	errArray  = errors.New("it is not a list such as [1, 2]")

	boundPattern   = regexp.MustCompile(`^\[(-?\d{1,9}):(-?\d{1,9})\]`)
	elementPattern = regexp.MustCompile(`(?s)^(?:"(?:[^"\\]|\\.)*"|[^\s\v"\\{},](?:[^"\\{},]*[^\s\v"\\{},])?)`)
	hexPattern     = regexp.MustCompile(`^\\x([[:xdigit:]]{2})*$`)
	wholePattern   = regexp.MustCompile(`^-?\d+$`)
)

// array is a list, or PostgreSQL's text of one, which is known to be rectangular.
type array struct {
	lengths  [maxDimensions]int // 0 beyond its dimensions
	depth    int                // of its elements
	elements [][]byte           // without the nulls
	count    int
	literal  bool // the elements are text for the server
}

func arrayOf(v []byte) (*array, error) {
	a := new(array)
	text, _, err := msgp.ReadString(v)
	if err != nil {
		_, err = a.readList(v, 0)
		return a, err
	}
	a.literal = true
	rest := string(text)
	var bounded []int
	for len(bounded) < maxDimensions {
		bound := boundPattern.FindStringSubmatch(rest)
		if bound == nil {
			break
		}
		low, _ := strconv.Atoi(bound[1])  // it has matched
		high, _ := strconv.Atoi(bound[2]) // likewise
		rest, bounded = rest[len(bound[0]):], append(bounded, high-low+1)
	}
	rest, assigned := strings.CutPrefix(rest, "=")
	if rest, err = a.readLiteral(rest, 0); err == nil && (rest != "" || assigned != (bounded != nil) || assigned && !slices.Equal(bounded, a.lengths[:a.depth])) {
		err = errArray
	}
	return a, err
}

// readList reads a dimension, inside of depth others.
func (a *array) readList(v []byte, depth int) (rest []byte, err error) {
	n, rest, err := msgp.ReadArrayHeader(v)
	if err != nil {
		return nil, errArray
	}
	err = a.addLength(depth, n)
	for ; n > 0 && err == nil; n-- {
		element := rest
		if msgp.KindOf(element) == msgp.Array {
			rest, err = a.readList(element, depth+1)
		} else if rest, err = msgp.Skip(element); err == nil {
			err = a.addElement(depth+1, element[:len(element)-len(rest)])
		}
	}
	return rest, err
}

// readLiteral is readList for text such as {1, "a b", NULL}.
func (a *array) readLiteral(text string, depth int) (rest string, err error) {
	rest, ok := strings.CutPrefix(skipBlanks(text), "{")
	if !ok || depth == maxDimensions {
		return "", errArray
	}
	for n := 0; err == nil; n++ {
		if rest, ok = strings.CutPrefix(skipBlanks(rest), "}"); ok {
			return skipBlanks(rest), a.addLength(depth, n)
		}
		if rest, ok = strings.CutPrefix(rest, ","); ok != (n > 0) {
			return "", errArray
		}
		rest = skipBlanks(rest)
		switch element := elementPattern.FindString(rest); {
		case element == "":
			rest, err = a.readLiteral(rest, depth+1)
		case strings.EqualFold(element, "NULL"):
			rest, err = rest[len(element):], a.addElement(depth+1, msgp.AppendNil(nil))
		default:
			content, _ := sqltype.CutElement([]byte(element), ',')
			rest, err = rest[len(element):], a.addElement(depth+1, msgp.AppendString(nil, content))
		}
	}
	return "", err
}

func skipBlanks(text string) string { return strings.TrimLeft(text, " \t\n\r\v\f") }

func (a *array) addLength(depth, n int) error {
	switch {
	case depth == maxDimensions:
		return fmt.Errorf("an array has at most %d dimensions", maxDimensions)
	case n == 0 && depth > 0, a.lengths[depth] != 0 && a.lengths[depth] != n:
		return errRagged
	}
	a.lengths[depth] = n
	return nil
}

func (a *array) addElement(depth int, v []byte) error {
	if a.depth != 0 && a.depth != depth {
		return errRagged
	}
	if a.depth, a.count = depth, a.count+1; msgp.KindOf(v) != msgp.Nil {
		a.elements = append(a.elements, v)
	}
	return nil
}

func (t *columnType) checkArray(v []byte) error {
	a, err := arrayOf(v)
	for i := 0; i < len(a.elements) && err == nil; i++ {
		if a.literal {
			err = t.checkLiteral(a.elements[i])
		} else {
			err = t.checkScalar(t, a.elements[i])
		}
	}
	return err
}

// checkLiteral checks an element in the text of an array, which the sink does not convert.
func (t *columnType) checkLiteral(v []byte) error {
	text, _ := stringOrBytes(v)
	switch t.name {
	case "jsonb":
		return checkDocumentText(text, true)
	case "bytea":
		if !hexPattern.Match(text) {
			return errArray
		}
	case "int2", "int4", "int8":
		if !wholePattern.Match(text) {
			return errNumber
		}
	case "timestamp", "timestamptz":
		if local := strings.TrimSuffix(strings.TrimSuffix(string(text), "+00"), "Z"); !localTimePattern.MatchString(local) && !strings.HasSuffix(local, "infinity") {
			return errTime
		}
	}
	return t.checkScalar(t, v)
}
