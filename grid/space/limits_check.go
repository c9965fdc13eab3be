package space

import (
	"bytes"
	"fmt"
	"math"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
)

// A partition checks the value that a client's operation would leave, so that limits also hold for mutations.
// The rows of a reader are not checked: the table holds them already.
//
// A code cannot name the key and the field. So the result of a refused operation has CodeInvalid or CodeLoading,
// and one entry, whose value is the explanation. Earlier releases ignore the entries of a failed operation.

const limitHint = "nothing was written; correct the value, or alter the column"

// CheckLimits returns the error with which a partition would refuse to store a value under a key because of
// Source.Limits, or nil. The error is an *Error of CodeInvalid.
func (d *Definition) CheckLimits(key []byte, kind Kind, value []byte) error {
	return d.checkLimits(d.Source.Limits.List(), key, kind, value)
}

func (d *Definition) checkLimits(limits []Limit, key []byte, kind Kind, value []byte) error {
	if detail := exceededLimit(d, limits, key, kind, value); detail != "" {
		return &Error{Code: CodeInvalid, Detail: detail, Hint: limitHint, unfit: true}
	}
	return nil
}

// Err returns the error of the operation, or nil. Unlike Code.Err, it names the limit that a value has exceeded.
func (r *Result) Err() error {
	if r.explained() {
		return explainedError(r.Code, string(r.Entries[0].Value))
	}
	return r.Code.Err()
}

func (r *Result) explained() bool {
	return (r.Code == CodeInvalid || r.Code == CodeLoading || r.Code == CodeTooLarge) && len(r.Entries) == 1
}

func explainedError(code Code, detail string) *Error {
	err := &Error{Code: code, Detail: detail, Hint: limitHint}
	switch _, violation := err.constraint(); {
	case code == CodeLoading:
		err.Hint = awaitedHint
	case code == CodeTooLarge:
		err.Hint = "nothing was written"
	case violation:
		err.Hint = constraintHint
	case strings.HasSuffix(detail, cannotWaitDetail):
		err.Hint = cannotWaitHint
	case strings.HasSuffix(detail, uncheckedDetail):
		err.Hint = uncheckedHint
	default:
		err.unfit = true
	}
	return err
}

// withinLimits checks the constraints and limits of one entry for the operation that is being prepared, whose result
// gets the explanation. before has the fields that the value replaces, or is nil.
func (p *Partition) withinLimits(sp *entries, key []byte, kind Kind, before, value []byte) bool {
	if err := sp.checks.violation(sp.def.Name, key, before, value); err != nil {
		p.explain(err)
		return false
	}
	detail := exceededLimit(&sp.def, sp.limits, key, kind, value)
	if detail != "" {
		p.explain(explainedError(CodeInvalid, detail))
	}
	return detail == ""
}

// explain gives the result of the operation that is being prepared the detail of its error, and returns the code.
func (p *Partition) explain(err *Error) Code {
	if p.prep.returned < maxReplyBytes {
		p.prep.results[len(p.prep.results)-1].Entries = p.prep.list(Entry{Value: []byte(err.Detail)})
	}
	return err.Code
}

// explanation returns the entries with which an operation has been refused for a limit, or nil.
func (pr *prepared) explanation(op int) []Entry {
	if op < 0 || op >= len(pr.results) || pr.results[op].Code != CodeInvalid && pr.results[op].Code != CodeLoading {
		return nil
	}
	return pr.results[op].Entries
}

// exceededLimit describes the first limit that a value exceeds, or returns "". It does not quote the value, which
// the writer may have no right to read.
func exceededLimit(d *Definition, limits []Limit, key []byte, kind Kind, value []byte) string {
	if kind != KindFields {
		return ""
	}
	for i := range limits {
		l, problem := &limits[i], ""
		v, present := msgp.Field(value, l.Field)
		switch {
		case !present && l.Rules&LimitRequired != 0:
			problem = "is missing, and its column is NOT NULL without a default"
		case !present:
		case msgp.KindOf(v) == msgp.Nil && l.Rules&LimitNotNull != 0:
			problem = "is null, and its column is NOT NULL"
		default:
			problem = l.problem(v)
		}
		if problem != "" && l.Rules&limitNamed != 0 {
			return l.violation(d.Name, !present || msgp.KindOf(v) == msgp.Nil).because("entry %q: field %s %s", key, l.Field, problem).Detail
		}
		if problem != "" {
			return fmt.Sprintf("space %q: entry %q: field %s %s", d.Name, key, l.Field, problem)
		}
	}
	return ""
}

// problem says why the column cannot hold a value, or returns "".
func (l *Limit) problem(v []byte) string {
	switch {
	case msgp.KindOf(v) == msgp.Array:
		return l.elementProblem(v)
	case l.Rules&LimitText != 0:
		return l.textProblem(v)
	case l.Rules&LimitRange != 0 && !l.inRange(v):
		return fmt.Sprintf("would be outside the range of its column, %d to %d", l.Min, l.Max)
	case l.Rules&LimitFloat32 != 0 && !fitsFloat32(v):
		return "would be outside the range of its column, a float of 32 bits"
	}
	return ""
}

func (l *Limit) elementProblem(list []byte) (problem string) {
	n, rest, err := msgp.ReadArrayHeader(list)
	for ; n > 0 && err == nil && problem == ""; n-- {
		problem = l.problem(rest)
		rest, err = msgp.Skip(rest)
	}
	return problem
}

func (l *Limit) textProblem(v []byte) string {
	text := spelling(v)
	if bytes.IndexByte(text, 0) >= 0 {
		return "has a NUL character, which its column cannot hold"
	}
	if l.Rules&LimitPadded != 0 {
		text = bytes.TrimRight(text, " ")
	}
	if l.Max > 0 && int64(len(text)) > l.Max && int64(utf8.RuneCount(text)) > l.Max {
		return fmt.Sprintf("would have %d characters, and its column holds at most %d", utf8.RuneCount(text), l.Max)
	}
	return ""
}

// inRange compares integers exactly. It passes what is no number: types are not limits.
func (l *Limit) inRange(v []byte) bool {
	n, _, err := msgp.ReadInt(v)
	if err != nil {
		n, err = strconv.ParseInt(string(spelling(v)), 10, 64)
	}
	if err == nil {
		return n >= l.Min && n <= l.Max
	}
	// An integer that arrives here does not fit 64 bits, even if it rounds to a float that does.
	f, ok := floatIn(v)
	return !ok || math.Abs(f) < 1<<63 && int64(f) >= l.Min && int64(f) <= l.Max
}

func fitsFloat32(v []byte) bool {
	f, ok := floatIn(v)
	if !ok || f == 0 || math.IsInf(f, 0) {
		return true
	}
	// The conversion of a larger number differs between processors.
	const roundsToInfinity = 0x1.ffffffp127
	return math.Abs(f) < roundsToInfinity && float32(f) != 0
}

// floatIn returns the number that a value is or spells. A space that declares no types may hold numbers as text.
func floatIn(v []byte) (f float64, ok bool) {
	f, _, err := msgp.ReadFloat(v)
	if err != nil {
		f, err = strconv.ParseFloat(string(spelling(v)), 64)
	}
	return f, err == nil && !math.IsNaN(f)
}

// spelling returns the text of the string or integer at the start of v, and nil for other values.
func spelling(v []byte) []byte {
	if text, _, err := msgp.ReadString(v); err == nil {
		return text
	}
	if n, _, err := msgp.ReadInt(v); err == nil {
		return strconv.AppendInt(nil, n, 10)
	}
	if n, _, err := msgp.ReadUint(v); err == nil {
		return strconv.AppendUint(nil, n, 10)
	}
	return nil
}
