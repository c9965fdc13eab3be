package errcode

import (
	"errors"
	"regexp"
	"strconv"
	"strings"

	"github.com/spacegrid/spacegrid/grid/space"
)

const (
	// mark begins the text of every *space.Error, and escapedMark replaces it where a message only quotes such a text.
	mark, escapedMark = "space: ", "space; "
	// violationMark and violationEnd enclose the detail of a violation.
	violationMark, violationEnd = mark + "invalid: ", " (nothing was written)"
)

// HasMarks reports whether a message may hold the text of an error of the grid.
func HasMarks(message string) bool { return strings.Contains(message, mark) }

// ReadOutcome reports whether a message has the text of an outcome.
func ReadOutcome(message string, c space.Code) bool {
	return strings.Contains(message, mark+c.String())
}

// ReadViolation returns the violation of a constraint whose text a message has, or nil.
func ReadViolation(message string) error {
	_, detail, _ := strings.Cut(message, violationMark)
	err := &space.Error{Code: space.CodeInvalid, Detail: strings.TrimSuffix(detail, violationEnd)}
	if violationIn(err) == nil {
		return nil
	}
	return err
}

// quoted matches a string in Go's syntax.
const quoted = `"(?:[^"\\]|\\.)*"`

// unfitField matches the beginning of an error about the value of a field, after its mark. That of a change has
// the name of its mutation, such as set, before the field. It is anchored, since keys and values follow.
var unfitField = regexp.MustCompile(`^[a-z -]+: (?:space ` + quoted + `: )?(?:entry (?:` + quoted + `|\(hidden\)): )?` +
	`(?:(?:(?:key )?field|add|append|default|highest|insert|lowest|push|remove|set|unset) (` + quoted + `): |(?:the key )?field ([^":]+?)(?::| (?:is|has|holds|cannot|does|must|would) ))`)

// ReadField returns the field that the first error of the grid in a message is about, or "".
func ReadField(message string) string {
	_, text, _ := strings.Cut(message, mark)
	found := unfitField.FindStringSubmatch(text)
	if found == nil {
		return ""
	}
	if name, err := strconv.Unquote(found[1]); err == nil {
		return name
	}
	return found[2]
}

func violationIn(err error) *space.ConstraintError {
	broken, _ := errors.AsType[*space.ConstraintError](err)
	return broken
}

// Escape returns the message of err such that ReadOutcome and ReadViolation find nothing in it that err does not match.
// A message that quotes no error of the grid is returned as it is.
func Escape(message string, err error) string {
	if !HasMarks(message) {
		return message
	}
	for _, o := range outcomes {
		if words := o.err.Code.String(); !errors.Is(err, o.err) {
			message = strings.ReplaceAll(message, mark+words, escapedMark+words)
		}
	}
	// Only the first violationMark is read.
	const escaped = escapedMark + "invalid: "
	if broken := violationIn(err); broken != nil {
		if at := strings.Index(message, violationMark+broken.Error()); at >= 0 {
			return strings.ReplaceAll(message[:at], violationMark, escaped) + message[at:]
		}
	}
	if ReadViolation(message) != nil {
		return strings.ReplaceAll(message, violationMark, escaped)
	}
	return message
}

// quotedKey matches the ways in which the grid's errors name a key. A quote that was cut off ends with the message.
var quotedKey = regexp.MustCompile(`\b(entry|job|key|key is|key has|tag) "(?:[^"\\]|\\.)*"?`)

// HideKeys returns a message without the keys that it quotes.
func HideKeys(message string) string { return quotedKey.ReplaceAllString(message, "$1 (hidden)") }
