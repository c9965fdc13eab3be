// Package structuretest draws requests for tests of everything that carries structures.
package structuretest

import (
	"math/rand/v2"
	"strconv"

	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/encoding/structure"
)

// Draw returns a valid request for a kind. Names and values come from a small pool, so requests often meet.
func Draw(r *rand.Rand, kind structure.Kind) structure.Request {
	d := drawer{r}
	choices := []structure.Request{&structure.Read{Kind: kind, Span: d.span()}, &structure.Dump{Kind: kind, Offset: r.IntN(3)}}
	switch kind {
	case structure.List:
		choices = append(choices, d.list()...)
	case structure.Stream:
		choices = append(choices, d.stream()...)
	case structure.Set, structure.SortedSet, structure.Map:
		choices = append(choices, d.keyed(kind)...)
	}
	return choices[r.IntN(len(choices))]
}

type drawer struct{ *rand.Rand }

func (d drawer) word() []byte { return []byte(strconv.Itoa(d.IntN(8))) }
func (d drawer) yes() bool    { return d.IntN(4) == 0 }

func (d drawer) span() structure.Span {
	return structure.Span{Start: d.Int64N(6) - 3, Stop: d.Int64N(6) - 3, Reverse: d.yes(), Limit: d.IntN(3)}
}

func (d drawer) list() []structure.Request {
	push := &structure.Push{Values: [][]byte{d.word(), d.word(), d.word()}, Front: d.yes(), IfExists: d.yes()}
	return []structure.Request{
		push, push, push, &structure.Pop{Kind: structure.List, Span: d.span()}, &structure.SetAt{Index: d.Int64N(6) - 3, Value: d.word()},
		&structure.Insert{Pivot: d.word(), Value: d.word(), Before: d.yes()}, &structure.RemoveValue{Value: d.word(), Reverse: d.yes(), Limit: d.IntN(3)},
		&structure.TrimList{Start: d.Int64N(3), Stop: -1 - d.Int64N(3)}, &structure.Find{Value: d.word(), Reverse: d.yes()},
	}
}

func (d drawer) keyed(kind structure.Kind) []structure.Request {
	put := &structure.Put{Kind: kind, IfAbsent: d.yes()}
	for range 3 {
		x := structure.Element{ID: d.word()}
		if kind == structure.SortedSet {
			x.Value = structure.Score(float64(d.IntN(5) - 2))
		}
		if kind == structure.Map {
			x.Value = msgp.AppendString(nil, d.word())
		}
		put.Elements = append(put.Elements, x)
	}
	choices := []structure.Request{
		put, put, &structure.Remove{Kind: kind, IDs: [][]byte{d.word(), d.word()}}, &structure.Get{Kind: kind, IDs: [][]byte{d.word()}},
		&structure.Sample{Kind: kind, Count: d.IntN(4), Repeat: d.yes(), Seed: d.Uint64()}, &structure.Scan{Kind: kind, Count: 2},
	}
	if kind == structure.Set {
		return append(choices, &structure.PopRandom{Count: d.IntN(4), Seed: d.Uint64()})
	}
	if kind == structure.SortedSet {
		return append(choices, &structure.Pop{Kind: kind, Span: d.span()}, &structure.RemoveRange{Kind: kind, Span: d.span()})
	}
	return choices
}

func (d drawer) stream() []structure.Request {
	group, consumer, now := []byte{'g', byte('0' + d.IntN(2))}, d.word(), d.Int64N(100)
	ids := []structure.StreamID{{Ms: 1, Seq: d.Uint64N(6)}, {Ms: 1, Seq: d.Uint64N(6)}}
	add := &structure.Append{ID: structure.StreamID{Ms: 1}, Value: msgp.AppendString(msgp.AppendString(msgp.AppendArrayHeader(nil, 2), "f"), d.word())}
	return []structure.Request{
		add, add, add, &structure.TrimStream{By: structure.KeepLast, MaxLen: d.IntN(6)}, &structure.DeleteEntries{IDs: ids},
		&structure.SetGroup{Group: group, Read: -1, MakeStream: true}, &structure.SetGroup{Group: group, Read: -1, Update: d.yes()},
		&structure.DropGroup{Group: group}, &structure.SetConsumer{Group: group, Consumer: consumer, Remove: d.yes(), Now: now},
		&structure.ReadGroup{Group: group, Consumer: consumer, Limit: 2, History: d.yes(), Now: now}, &structure.Ack{Group: group, IDs: ids},
		&structure.Claim{Group: group, Consumer: consumer, IDs: ids, Search: d.IntN(2), Now: now, Delivered: now, Deliveries: -1},
		&structure.Groups{}, &structure.Consumers{Group: group}, &structure.Pending{Group: group, Last: structure.StreamID{Ms: 2}},
	}
}
