// Package structjson is the JSON of structures, which the HTTP port, brokers and the CLI share. It loses nothing, so
// an export can be imported again.
//
// The entry of a structure is {"$structure":"list","length":3}. An element is one of these:
//
//	list        {"id":"8000000000000001","value":"item"}    the IDs sort as text in list order
//	set         {"id":"member"}
//	sorted_set  {"id":"member","score":1.5}                 or "inf" or "-inf"
//	map         {"id":"field","value":ANY}
//	stream      {"id":"1700000000000-0","value":["name","value"]}
//	            {"id":"0167","type":"group","group":"g","bytes":"AAAB"}    also "consumer" and "pending"
//
// Items, members and names that are not UTF-8 are {"$bytes":BASE64}.
package structjson

import (
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"math"
	"strconv"
	"unicode/utf8"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/encoding/structure"
)

// Name returns the word for the kind of a structure, and "" for that of another entry.
func Name(kind space.Kind) string {
	if !kind.IsStructure() {
		return ""
	}
	return structure.Kind(kind).String()
}

// AppendRoot appends the value of a structure's entry.
func AppendRoot(dst []byte, kind space.Kind, value []byte) []byte {
	root, _ := structure.ParseRoot(structure.Kind(kind), value) // only partitions write it
	dst = fmt.Appendf(dst, `{"$structure":%q,"length":%d`, Name(kind), root.Len)
	if kind == space.KindStream {
		dst = fmt.Appendf(dst, `,"records":%d,"added":%d,"last_id":%q,"max_deleted_id":%q`, root.Elements, root.Added, root.Last, root.MaxDeleted)
	}
	return append(dst, '}')
}

// AppendElements appends an array of elements.
func AppendElements(dst []byte, kind space.Kind, elements []structure.Element) []byte {
	dst = append(dst, '[')
	for i, x := range elements {
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = AppendElement(dst, kind, x)
	}
	return append(dst, ']')
}

// AppendElement appends an element.
func AppendElement(dst []byte, kind space.Kind, x structure.Element) []byte {
	dst = appendID(append(dst, `{"id":`...), kind, x.ID)
	switch _, isEntry := structure.EntryID(x.ID); {
	case kind == space.KindList:
		dst = appendText(append(dst, `,"value":`...), x.Value)
	case kind == space.KindSortedSet:
		dst = appendScore(append(dst, `,"score":`...), structure.ScoreOf(x.Value))
	case kind == space.KindStream && !isEntry:
		dst = appendRaw(appendGroup(dst, x), x.Value)
	case kind != space.KindSet:
		dst = appendPacked(dst, x.Value)
	}
	return append(dst, '}')
}

// AppendRemoval appends the ID of an element that is gone, or of the first and last of a range if through is not empty.
func AppendRemoval(dst []byte, kind space.Kind, id, through []byte) []byte {
	if dst = appendID(append(dst, `{"id":`...), kind, id); len(through) > 0 {
		dst = appendID(append(dst, `,"through":`...), kind, through)
	}
	return append(dst, '}')
}

func appendID(dst []byte, kind space.Kind, id []byte) []byte {
	if kind != space.KindList && kind != space.KindStream {
		return appendText(dst, id)
	}
	if entry, ok := structure.EntryID(id); ok && kind == space.KindStream {
		return strconv.AppendQuote(dst, entry.String())
	}
	return append(hex.AppendEncode(append(dst, '"'), id), '"')
}

func appendText(dst, text []byte) []byte {
	if utf8.Valid(text) {
		if out, err := msgp.AppendJSON(dst, msgp.AppendString(nil, text)); err == nil {
			return out
		}
	}
	return append(base64.StdEncoding.AppendEncode(append(dst, `{"$bytes":"`...), text), `"}`...)
}

func appendScore(dst []byte, score float64) []byte {
	const plainBelow = 1e21 // as in JavaScript
	switch {
	case math.IsInf(score, 1):
		return append(dst, `"inf"`...)
	case math.IsInf(score, -1):
		return append(dst, `"-inf"`...)
	case score == math.Trunc(score) && math.Abs(score) < plainBelow:
		return strconv.AppendFloat(dst, score, 'f', -1, 64)
	}
	return strconv.AppendFloat(dst, score, 'g', -1, 64)
}

// appendPacked appends a value of msgpack. That of a stream's entry may be anything else.
func appendPacked(dst, value []byte) []byte {
	if msgp.IsCanonical(value) {
		if out, err := msgp.AppendJSON(append(dst, `,"value":`...), value); err == nil {
			return out
		}
	}
	return appendRaw(dst, value)
}

func appendRaw(dst, value []byte) []byte {
	return append(base64.StdEncoding.AppendEncode(append(dst, `,"bytes":"`...), value), '"')
}

// appendGroup says for readers what a record of a stream's consumer group is.
func appendGroup(dst []byte, x structure.Element) []byte {
	if g, ok := structure.ParseGroup(x); ok {
		return appendText(append(dst, `,"type":"group","group":`...), g.Name)
	}
	if u, ok := structure.ParseConsumer(x); ok {
		return appendText(append(appendText(append(dst, `,"type":"consumer","group":`...), u.Group), `,"consumer":`...), u.Name)
	}
	p, _ := structure.ParsePending(x)
	dst = appendText(append(appendText(append(dst, `,"type":"pending","group":`...), p.Group), `,"consumer":`...), p.Consumer)
	return strconv.AppendQuote(append(dst, `,"entry":`...), p.ID.String())
}
