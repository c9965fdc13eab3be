package tail

import (
	"bytes"
	"cmp"
	"encoding/json"
	"iter"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/backup"
	"github.com/spacegrid/spacegrid/internal/encoding/structure"
	"github.com/spacegrid/spacegrid/internal/entry/structjson"
	"github.com/spacegrid/spacegrid/internal/network/access"
)

// A line has at most lineElements elements, and beyond one at most lineElementBytes of them.
const (
	lineElements     = 1000
	lineElementBytes = 256 << 10
)

// The reasons for which an entry is only listed.
const (
	skipLock     = "it is a lock"
	skipInternal = "it is a record of the grid itself"
	skipReader   = "a reader fills the space from its table"
	skipUnknown  = "the old site has made a cold start, and may never have had the entry"
)

// internalPrefix begins the names of the grid's own spaces.
const internalPrefix = "spacegrid."

// join is a merge join of two ascending sequences. It yields each pair of equal elements, and the others beside nil.
func join[T any](left, right iter.Seq[*T], compare func(a, b *T) int) iter.Seq2[*T, *T] {
	return func(yield func(l, r *T) bool) {
		next, stop := iter.Pull(right)
		defer stop()
		r, _ := next()
		for l := range left {
			for ; r != nil && compare(l, r) > 0; r, _ = next() {
				if !yield(nil, r) {
					return
				}
			}
			if r == nil || compare(l, r) < 0 {
				if !yield(l, nil) {
					return
				}
				continue
			}
			if !yield(l, r) {
				return
			}
			r, _ = next()
		}
		for ; r != nil && yield(nil, r); r, _ = next() {
		}
	}
}

func byKey(a, b *space.Entry) int { return bytes.Compare(a.Key, b.Key) }

// sameRoot reports whether two entries have equal values and leases. The elements of structures may still differ.
func sameRoot(a, b *space.Entry) bool {
	return a != nil && b != nil && a.Kind == b.Kind && a.Deadline == b.Deadline && bytes.Equal(a.Value, b.Value)
}

// written reports whether the old site has written an entry after the fork, with an effect. An older version is no write: the
// site has then lost changes in a cold start.
func written(fork, lost *space.Entry) bool {
	return fork == nil || lost.Version > fork.Version && (lost.Kind.IsStructure() || !sameRoot(fork, lost))
}

// isInternal reports whether a space belongs to the grid itself. The answers to requests with an id count as users' data: without
// them, a request whose effect has been recovered would take effect again when it is repeated.
func isInternal(name string) bool {
	return strings.HasPrefix(name, internalPrefix) && name != access.AnswerSpace
}

// skipReason says why the entries of a space are never written, or returns "".
func skipReason(def *space.Definition) string {
	switch {
	case def.Name == access.LockSpace:
		return skipLock
	case isInternal(def.Name):
		return skipInternal
	case def.Source.ReadOnly:
		return skipReader
	}
	return ""
}

// accountLines returns the lines for what differs beside entries, revocations first.
func accountLines(fork, lost *backup.Account, now time.Time) (lines []Line, err error) {
	revoked, granted, err := compareUsers(fork.Users(), lost.Users(), now)
	for i := range revoked {
		lines = append(lines, Line{Revoked: &revoked[i]})
	}
	for i := range granted {
		lines = append(lines, Line{Granted: &granted[i]})
	}
	for name, change := range changes(fork.Configuration(), lost.Configuration()) {
		lines = append(lines, Line{Setting: &Setting{Name: name, Change: change}})
	}
	for name, change := range changes(encodedSpaces(fork.Spaces()), encodedSpaces(lost.Spaces())) {
		if !isInternal(name) {
			lines = append(lines, Line{Space: spaceLine(name, change, lost.Spaces())})
		}
	}
	return lines, err
}

// changes yields the names whose values differ, in order.
func changes(before, after map[string]string) iter.Seq2[string, Change] {
	return func(yield func(string, Change) bool) {
		all := maps.Clone(before)
		maps.Copy(all, after)
		for _, name := range slices.Sorted(maps.Keys(all)) {
			was, existed := before[name]
			is, exists := after[name]
			change := Altered
			switch {
			case !existed:
				change = Added
			case !exists:
				change = Removed
			case was == is:
				continue
			}
			if !yield(name, change) {
				return
			}
		}
	}
}

func encodedSpaces(defs []space.Definition) map[string]string {
	all := map[string]string{}
	for i := range defs {
		all[defs[i].Name] = string(space.AppendDefinition(nil, &defs[i]))
	}
	return all
}

// named returns the space of a name, or nil.
func named(defs []space.Definition, name string) *space.Definition {
	if i := slices.IndexFunc(defs, func(d space.Definition) bool { return d.Name == name }); i >= 0 {
		return &defs[i]
	}
	return nil
}

// spaceLine describes a space. The definition of a new one has no IDs, because the new primary gives them to other spaces.
func spaceLine(name string, change Change, lost []space.Definition) *Space {
	s := &Space{Name: name, Change: change}
	if change != Added || named(lost, name).Source.Number != 0 {
		return s
	}
	def := named(lost, name).Clone()
	if i := slices.IndexFunc(lost, func(d space.Definition) bool { return d.ID == def.DeadLetter }); i >= 0 {
		s.DeadLetter, s.MaxAttempts = lost[i].Name, def.MaxAttempts
	}
	def.ID, def.DeadLetter, def.MaxAttempts, def.Collisions, def.Origins = 0, 0, 0, 0, 0
	s.Definition = space.AppendDefinition(nil, &def)
	return s
}

// elementPairs are the elements of two structures, joined by their IDs. They can be ranged over more than once.
type elementPairs = iter.Seq2[*structure.Element, *structure.Element]

// removesAny reports whether the first structure has an element that the second lacks.
func removesAny(pairs elementPairs) bool {
	for _, lost := range pairs {
		if lost == nil {
			return true
		}
	}
	return false
}

// structureLines passes emit the lines of a structure, and nothing if it is unchanged. All puts come before the first removal,
// so that the structure does not end, with its last element, while the lines are written one by one.
func structureLines(e Entry, kind space.Kind, rootChanged bool, pairs elementPairs, emit func(*Entry) error) error {
	line, size := e, 0
	add := func(list *[]json.RawMessage, x *structure.Element) {
		*list, size = append(*list, structjson.AppendElement(nil, kind, *x)), size+len(x.ID)+len(x.Value)
	}
	for _, removals := range []bool{false, true} {
		for fork, lost := range pairs {
			if removals != (lost == nil) || fork != nil && lost != nil && bytes.Equal(fork.Value, lost.Value) {
				continue
			}
			if len(line.Put)+len(line.Removed) == lineElements || size >= lineElementBytes {
				full := line
				full.More, line, size = true, e, 0
				line.Part = full.Part + 1
				if err := emit(&full); err != nil {
					return err
				}
			}
			if removals {
				add(&line.Removed, fork)
				continue
			}
			if add(&line.Put, lost); fork != nil {
				add(&line.Overwritten, fork)
			}
		}
	}
	if !rootChanged && len(line.Put)+len(line.Removed) == 0 {
		return nil
	}
	return emit(&line)
}

// lowest keeps the keys with the lowest orders, in memory for twice its limit.
type lowest struct {
	limit int
	keys  []orderedKey
	cut   bool // keys have been dropped
}

type orderedKey struct {
	order uint64
	key   []byte
}

func (l *lowest) add(e *space.Entry) {
	if l.keys = append(l.keys, orderedKey{e.Order, bytes.Clone(e.Key)}); len(l.keys) == 2*l.limit {
		l.sorted()
	}
}

func (l *lowest) sorted() []orderedKey {
	slices.SortFunc(l.keys, func(a, b orderedKey) int { return cmp.Compare(a.order, b.order) })
	if len(l.keys) > l.limit {
		l.keys, l.cut = l.keys[:l.limit], true
	}
	return l.keys
}
