package resp

import (
	"bytes"
	"strconv"

	"github.com/spacegrid/spacegrid/gateway/internal/lua"
)

// Conversions between replies and Lua values.

// The fields by which a table stands for a reply that is not an array.
const (
	fieldError     lua.String = "err"
	fieldStatus    lua.String = "ok"
	fieldDouble    lua.String = "double"
	fieldBigNumber lua.String = "big_number"
	fieldVerbatim  lua.String = "verbatim_string"
	fieldFormat    lua.String = "format"
	fieldString    lua.String = "string"
	fieldMap       lua.String = "map"
	fieldSet       lua.String = "set"
)

const (
	// maxReplyDepth limits the nesting of a script's reply, which may be a cycle.
	maxReplyDepth = 1000
	// replySteps is the cost of converting one element.
	replySteps = 8
	// verbatimFormat is the length of the format of a verbatim string.
	verbatimFormat = 3
)

func newRecord(s *lua.State, field lua.String, v lua.Value) *lua.Table {
	t := s.NewTable()
	s.Set(t, field, v)
	return t
}

// replyDecoder converts a reply that a Writer has encoded, and that is therefore well formed.
type replyDecoder struct {
	s    *lua.State
	rest []byte
}

func (d *replyDecoder) value() lua.Value {
	d.s.Step(replySteps)
	end := bytes.IndexByte(d.rest, '\r')
	kind, line := d.rest[0], d.rest[1:end]
	d.rest = d.rest[end+2:]
	switch kind {
	case '+':
		return newRecord(d.s, fieldStatus, d.s.NewString(line))
	case '-':
		return newRecord(d.s, fieldError, d.s.NewString(line))
	case '(':
		return newRecord(d.s, fieldBigNumber, d.s.NewString(line))
	case ',':
		f, _ := strconv.ParseFloat(string(line), 64)
		return newRecord(d.s, fieldDouble, lua.Number(f))
	case '#':
		return lua.Bool(line[0] == 't')
	case '_':
		return nil
	}
	n, _ := integer(line)
	switch {
	case kind == ':':
		return lua.Integer(n)
	case n < 0:
		return lua.Bool(false)
	case kind == '$', kind == '=':
		return d.text(int(n), kind == '=')
	}
	return d.aggregate(kind, int(n))
}

func (d *replyDecoder) text(size int, verbatim bool) lua.Value {
	text := d.rest[:size]
	if d.rest = d.rest[size+2:]; !verbatim {
		return d.s.NewString(text)
	}
	t := newRecord(d.s, fieldFormat, d.s.NewString(text[:verbatimFormat]))
	d.s.Set(t, fieldString, d.s.NewString(text[verbatimFormat+1:]))
	return newRecord(d.s, fieldVerbatim, t)
}

func (d *replyDecoder) aggregate(kind byte, n int) lua.Value {
	if kind == '*' {
		t := d.s.NewList(n)
		for i := range n {
			t.SetAt(i+1, d.value())
		}
		return t
	}
	t, field := d.s.NewTable(), fieldSet
	for range n {
		key, v := d.value(), lua.Value(lua.Bool(true))
		if kind == '%' {
			v = d.value()
		}
		d.s.Set(t, key, v)
	}
	if kind == '%' {
		field = fieldMap
	}
	return newRecord(d.s, field, t)
}

// reply writes the result of a script.
func (r *scriptRunner) reply(s *lua.State, v lua.Value) {
	if t, ok := v.(*lua.Table); ok {
		if text, ok := t.Get(fieldError).(lua.String); ok {
			r.cs.error(string(text))
			return
		}
	}
	r.writeValue(s, v, 0)
}

func (r *scriptRunner) writeValue(s *lua.State, v lua.Value, depth int) {
	out := r.cs.out
	if s.Step(replySteps); out.Err() != nil {
		s.Abort(out.Err())
	}
	switch v := v.(type) {
	case lua.String:
		out.BulkString(string(v))
	case lua.Number:
		out.Int(v.Int())
	case lua.Bool:
		switch {
		case r.writer.Proto() == 3:
			out.Bool(bool(v))
		case bool(v):
			out.Int(1)
		default:
			out.Null()
		}
	case *lua.Table:
		if depth == maxReplyDepth {
			out.Error("ERR reached lua stack limit")
		} else if !writeScalarTable(out, v) {
			r.writeAggregate(s, v, depth+1)
		}
	default:
		out.Null()
	}
}

// writeScalarTable writes a table that stands for a single value. It returns false for any other table.
func writeScalarTable(out *Writer, t *lua.Table) bool {
	if text, ok := t.Get(fieldError).(lua.String); ok {
		out.Error(string(text))
	} else if text, ok := t.Get(fieldStatus).(lua.String); ok {
		out.Status(string(text))
	} else if n, ok := t.Get(fieldDouble).(lua.Number); ok {
		writeScoreNumber(out, float64(n))
	} else if digits, ok := t.Get(fieldBigNumber).(lua.String); ok {
		out.BigNumber(string(digits))
	} else if verbatim, ok := t.Get(fieldVerbatim).(*lua.Table); ok {
		format, hasFormat := verbatim.Get(fieldFormat).(lua.String)
		text, hasText := verbatim.Get(fieldString).(lua.String)
		if !hasFormat || !hasText {
			return false
		}
		out.Verbatim(string(format[:min(len(format), verbatimFormat)] + "   ")[:verbatimFormat], string(text))
	} else {
		return false
	}
	return true
}

func (r *scriptRunner) writeAggregate(s *lua.State, t *lua.Table, depth int) {
	var elements []lua.Value
	if pairs, ok := t.Get(fieldMap).(*lua.Table); ok {
		for key, v := range s.Pairs(pairs) {
			elements = append(elements, key, v)
		}
		r.cs.out.Map(len(elements) / 2)
	} else if members, ok := t.Get(fieldSet).(*lua.Table); ok {
		for key := range s.Pairs(members) {
			elements = append(elements, key)
		}
		r.cs.out.Set(len(elements))
	} else {
		for v := t.At(1); v != nil; v = t.At(len(elements) + 1) {
			elements = append(elements, v)
		}
		r.cs.out.Array(len(elements))
	}
	s.Allocate(16 * len(elements)) // a cycle holds a copy at each level
	for _, v := range elements {
		r.writeValue(s, v, depth)
	}
}
