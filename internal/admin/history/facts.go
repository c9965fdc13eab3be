package history

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/admin/jobs"
	"github.com/spacegrid/spacegrid/internal/connect/source"
	"github.com/spacegrid/spacegrid/internal/entry/private"
	"github.com/spacegrid/spacegrid/internal/service/changescan"
)

// facts are what the sources have said.
type facts struct {
	// entry is the subject. If its Space is 0, requestID is.
	entry      changescan.Key
	requestID  string
	spaces     map[space.ID]*space.Definition
	partitions int

	// own are the changes that the subject has selected, in order. changes also has those of their transactions and jobs.
	own, changes []changescan.Change
	watermarks   map[space.PartitionID]map[string]space.Seq

	jobs []foundJob
	// letters are the dead letters of the tables' entries among the changes, and of the subject.
	letters    []grid.DeadLetter
	rejections []source.TracedRejection
	rows       []source.TracedRow
	// incomplete says that a source has not answered which the state depends on.
	incomplete bool
	ends       []string
}

type foundJob struct {
	jobs.Job
	queue   string
	key     []byte
	sameKey bool
}

func (f *facts) endf(format string, args ...any) {
	if text := fmt.Sprintf(format, args...); !slices.Contains(f.ends, text) {
		f.ends = append(f.ends, text)
	}
}

// definition returns that of a space, which is empty if it has been dropped or is withheld.
func (f *facts) definition(id space.ID) *space.Definition {
	if def := f.spaces[id]; def != nil {
		return def
	}
	return new(space.Definition)
}

// lastTransaction returns the changes of the subject's last transaction for the tables, or nil.
func (f *facts) lastTransaction() []changescan.Change {
	for _, c := range slices.Backward(f.own) {
		switch {
		case !c.ForTable:
		case c.Transaction == "":
			return []changescan.Change{c}
		default:
			return slices.DeleteFunc(slices.Clone(f.changes), func(other changescan.Change) bool { return other.Transaction != c.Transaction })
		}
	}
	return nil
}

// subjectRows returns the entries whose rows decide the state.
func (f *facts) subjectRows() (keys []changescan.Key) {
	if f.entry.Space != 0 {
		return []changescan.Key{f.entry}
	}
	for _, c := range f.lastTransaction() {
		if c.ForTable && len(keys) < source.MaxTracedRows {
			keys = append(keys, c.Key)
		}
	}
	return keys
}

func sameKey(a, b changescan.Key) bool { return a.Space == b.Space && bytes.Equal(a.Key, b.Key) }

func hasKey(keys []changescan.Key, key changescan.Key) bool {
	return slices.ContainsFunc(keys, func(k changescan.Key) bool { return sameKey(k, key) })
}

// holdsSomeRows reports whether a row of a space's table need not have an entry.
func holdsSomeRows(def *space.Definition) bool {
	return def.Source.OnMiss || private.Space.NewRowsOnly(&def.Source)
}

func isQueue(def *space.Definition) bool { return def.MaxAttempts > 0 }

// named is definition for the name of a space.
func (f *facts) named(name string) *space.Definition {
	for _, def := range f.spaces {
		if def.Name == name {
			return def
		}
	}
	return new(space.Definition)
}
