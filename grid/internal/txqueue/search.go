package txqueue

import (
	"slices"

	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/keylock"
	"github.com/spacegrid/spacegrid/grid/internal/router"
	"github.com/spacegrid/spacegrid/grid/space"
)

// Two transactions that search several groups and each write a match can livelock. Each prepares a guard in the group where
// the other commits, so both abort, and they share no key at which they could take turns. Their retries therefore take
// advisory predicate locks: see keylock.SearchKey. A transaction waits in the queue of the search at which it has lost, and
// the batch that it begins locks all its searches.

// maxLockedSearches limits the predicate locks of a transaction. Further searches are validated without one.
const maxLockedSearches = 16

// searchLocks maps the keys of predicate locks to whether they are exclusive, because the transaction writes a match.
type searchLocks map[Key]bool

// isSearch reports whether the key is that of a predicate lock.
func (k Key) isSearch() bool { return keylock.Key(k).IsSearch() }

// lostSearch returns the search at which a commit has met another transaction, and the locks for its retry. Those are nil
// if it has failed elsewhere, writes nothing, or has searched within one group, where one of two rivals always wins.
func lostSearch(table []control.GroupID, parts []*router.TxnPart) (lost Key, locks searchLocks) {
	p, at := failedOp(parts)
	if p == nil || !slices.ContainsFunc(parts, hasWrites) {
		return lost, nil
	}
	failed, code := &p.Ops[at], p.Results[at].Code
	atCheck := failed.Code == space.OpCheckMatch && (code == space.CodeConflict || code == space.CodeLocked)
	if !atCheck && (failed.Code != space.OpWrite || code != space.CodeLocked) {
		return lost, nil
	}
	searches := searchesAcrossGroups(table, parts)
	i := slices.IndexFunc(searches, func(check *space.Op) bool {
		return writesMatch(failed, check) || atCheck && keylock.SearchKey(check) == keylock.SearchKey(failed)
	})
	if i < 0 {
		return lost, nil
	}
	searches[0], searches[i], locks = searches[i], searches[0], searchLocks{}
	for _, check := range searches[:min(len(searches), maxLockedSearches)] {
		locks[Key(keylock.SearchKey(check))] = slices.ContainsFunc(parts, func(p *router.TxnPart) bool {
			return slices.ContainsFunc(p.Ops, func(o space.Op) bool { return writesMatch(&o, check) })
		})
	}
	return Key(keylock.SearchKey(searches[0])), locks
}

// searchesAcrossGroups returns one check of each search that has checks in several groups.
func searchesAcrossGroups(table []control.GroupID, parts []*router.TxnPart) (checks []*space.Op) {
	const several = control.GroupID(0) // the control group has no partition
	groups := map[keylock.Key]control.GroupID{}
	for _, p := range parts {
		for i := range p.Ops {
			if p.Ops[i].Code != space.OpCheckMatch {
				continue
			}
			k := keylock.SearchKey(&p.Ops[i])
			if g, seen := groups[k]; !seen {
				groups[k] = table[p.Partition]
			} else if g != several && g != table[p.Partition] {
				groups[k], checks = several, append(checks, &p.Ops[i])
			}
		}
	}
	return checks
}

func writesMatch(o, check *space.Op) bool {
	return o.Code == space.OpWrite && o.Space == check.Space && space.MatchesBoth(check.Template, check.Predicate, o.Kind, o.Value)
}

func hasWrites(p *router.TxnPart) bool { return slices.ContainsFunc(p.Ops, OpWrites) }

// lostAtSearch makes the retry wait for predicate locks, if the commit of parts has lost at a search across groups. It
// reports whether it has.
func (s *State) lostAtSearch(parts []*router.TxnPart) bool {
	state := s.to.State()
	if state.Level < space.LevelIndexChecks { // an earlier leader would take the lock for that of an entry
		return false
	}
	lost, locks := lostSearch(state.Table, parts)
	if locks == nil {
		return false
	}
	if s.contended == nil {
		s.contended = map[Key]bool{}
	}
	s.contended[lost], s.searches, s.queued = locks[lost], locks, true
	return true
}
