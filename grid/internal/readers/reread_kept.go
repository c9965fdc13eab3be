package readers

import (
	"github.com/spacegrid/spacegrid/internal/sys/wake"
)

// A trigger may keep the row of a deleted entry. The sink names that key, and the record stays until a rereader has judged it,
// so the entry returns whichever host has seen the delete.

// keptState is how far a rereader is with a named row that has no entry.
type keptState uint8

const (
	keptJudged keptState = iota // it has been read, or needs no entry
	keptWaiting
	keptStuck
)

// judgeKept hands a named key to the rereader of a followed table once, if it has a row and no entry.
func (t *ownedTable) judgeKept(s *namedState) (state keptState) {
	x := t.rereader
	switch {
	case !t.database.tables[t.index].Follow:
		return keptJudged
	case x == nil: // a new host starts it after its first pass
		return keptWaiting
	}
	x.withKeys(func(w *waitingKeys) { state = w.judgeKept(s) })
	if state == keptWaiting {
		wake.Signal(x.planned)
	}
	return state
}

func (w *waitingKeys) judgeKept(s *namedState) keptState {
	key := string(s.Key)
	switch k := w.keys[key]; {
	case s.entry.Version != 0 || s.unread || !s.exists:
	case w.kept[key] != s.Version:
		w.name(s.Key, true)
		w.kept[key] = s.Version
		return keptWaiting
	case k != nil && k.obstacle != noObstacle:
		return keptStuck
	case k != nil:
		return keptWaiting
	}
	delete(w.kept, key)
	return keptJudged
}
