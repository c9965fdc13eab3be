package transfer

import (
	"cmp"
	"context"
	"slices"

	"github.com/spacegrid/spacegrid/datapump"
	"github.com/spacegrid/spacegrid/grid/space"
)

// lettersAtOnce bounds how many dead letters are read at a time.
const lettersAtOnce = 256

// place is a space of a partition.
type place struct {
	partition space.PartitionID
	space     space.ID
}

// letter is what a sink was given of an entry and has not taken.
type letter struct {
	// change is the last one whose value is kept: newer than what the sink has. nil: none.
	change *space.Change
	// lost says that another came later, which the sink's filter could not carry out.
	lost bool
}

// letters are those of a sink, by the keys of the entries. An empty key is the space itself.
// There are not many: a partition whose sink refuses more than some keys waits.
type letters map[place]map[string]letter

func readLetters(ctx context.Context, from datapump.DeadLetters) (letters, error) {
	all := letters{}
	for after := (datapump.LetterID{}); ; {
		page, err := from.List(ctx, after, lettersAtOnce)
		if err != nil || len(page) == 0 {
			return all, err
		}
		for i := range page {
			c, _, err := space.DecodeChange(page[i].Change)
			if err != nil {
				return nil, err
			}
			all.add(place{page[i].Partition, c.Space}, &c)
		}
		after = page[len(page)-1].ID()
	}
}

// add takes the next letter of a partition.
func (l letters) add(at place, c *space.Change) {
	if l[at] == nil {
		l[at] = map[string]letter{}
	}
	x := l[at][string(c.Key)]
	// Of a change that it could not carry out a filter keeps what it did as the cause of
	// a claim, which has none.
	did := space.ChangeOp(c.Cause)
	switch {
	case c.Op != space.Claimed && c.Op != space.Removed && c.Kind.IsStructure():
		x.lost = true // a letter has only a part of it
	case c.Op != space.Claimed:
		x = letter{change: c}
	case did == space.Removed:
		c.Op = did
		x = letter{change: c}
	case c.Cause != space.NoCause:
		x.lost = true
	default:
		return // a claim does not outlive the grid
	}
	l[at][string(c.Key)] = x
}

// definitions returns the spaces of a partition as the grid had them last, given those that
// the sink knows.
func (l letters) definitions(p space.PartitionID, defs []space.Definition) ([]space.Definition, error) {
	defs = slices.DeleteFunc(defs, func(def space.Definition) bool { return l[place{p, def.ID}][""].change != nil })
	for at, of := range l {
		c := of[""].change
		if at.partition != p || c == nil || c.Op != space.Defined {
			continue
		}
		def, err := space.DecodeDefinition(c.Value)
		if err != nil {
			return nil, err
		}
		defs = append(defs, def)
	}
	return defs, nil
}

// ended returns the numbers of the changes that ended spaces of a partition, by name.
func (l letters) ended(p space.PartitionID, defs []space.Definition) map[string]space.Seq {
	all := map[string]space.Seq{}
	for i := range defs {
		if c := l[place{p, defs[i].ID}][""].change; c != nil && c.Op == space.Dropped {
			all[defs[i].Name] = max(all[defs[i].Name], c.Seq)
		}
	}
	return all
}

// entries returns what the letters of a space have written, the oldest entry first, and how
// many entries are not as the grid had them last.
func (l letters) entries(at place) (written []space.Entry, lost int) {
	for key, x := range l[at] {
		if x.lost {
			lost++
		}
		if c := x.change; key != "" && c != nil && c.Op != space.Removed {
			written = append(written, space.Entry{
				Key: c.Key, Value: c.Value, Kind: c.Kind, Version: c.Seq, Order: c.Order, Deadline: c.Deadline, Attempts: c.Attempts,
			})
		}
	}
	slices.SortFunc(written, func(a, b space.Entry) int { return cmp.Compare(a.Order, b.Order) })
	return written, lost
}
