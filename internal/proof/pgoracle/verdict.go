package pgoracle

import (
	"slices"
	"strings"
)

// Verdict is what must become of a transaction that the grid acknowledges.
type Verdict string

// The verdicts.
const (
	// Commit means that the tables must end as the reference does.
	Commit Verdict = "commit"
	// Reject means that the grid must refuse it at once, or report all its changes as dead letters.
	Reject Verdict = "reject"
	// Either allows both, because the net effect may be valid, or become so. It must be the last of its round.
	Either Verdict = "either"
	// Skip means that the outcome would depend on timing, so it is not sent.
	Skip Verdict = "skip"
)

// Trial is what the reference has done with a transaction, before its commit.
type Trial struct {
	Counts []int64 // of the rows of each statement that has succeeded
	// Code is the SQLSTATE of the refusal, and Constraint the one that it names. Otherwise After has the rows.
	Code, Constraint string
	After            Snapshot
}

// Judge returns the verdict on a transaction. last says that it may end the round.
func (g *Generator) Judge(t Transaction, trial *Trial, last bool) Verdict {
	switch v := g.judge(t, trial); {
	case v == Commit:
		return v
	case !g.round.Invalid, v == Either && !last:
		return Skip
	default:
		return v
	}
}

func (g *Generator) judge(t Transaction, trial *Trial) Verdict {
	end := len(t) - 1
	for i, count := range trial.Counts {
		w := &t[i]
		switch {
		case count > 0, w.removes() && trial.Code == "" && trial.After[w.Key].Version == "":
		case i == end && g.Table(w.Key.Table).hides(w.Key) && !t[:i].writes(w.Key) && trial.After[w.Key] == g.rows[w.Key]:
			return Reject
		default:
			return g.unlessSilent(Either)
		}
	}
	if trial.Code != "" {
		lasting := strings.HasPrefix(trial.Code, "22") || trial.Code == "23502" || trial.Code == "23514" || strings.HasSuffix(trial.Constraint, "_pkey")
		if lasting && len(trial.Counts) == end {
			return Reject
		}
		if t.removesAny() {
			return g.unlessSilent(Either)
		}
		return Either
	}
	reached := g.reached(t, trial.After)
	switch {
	case slices.ContainsFunc(reached, func(k Key) bool { return g.frozen[k] }):
		return Skip
	case slices.ContainsFunc(reached, t.writes) && t.replacesParent():
		return g.unlessSilent(Either) // a commit does not say which fields a write has given the values that they had
	case slices.ContainsFunc(reached, func(k Key) bool { return !g.withoutEntry(k) }):
		return g.unlessSilent(Commit)
	}
	return Commit
}

// unlessSilent returns the verdict on a transaction that may cascade to entries. Those follow only under a reader, and only if
// the sink gets the delete in its order.
func (g *Generator) unlessSilent(v Verdict) Verdict {
	if !g.cascades || g.round.KeepGrid {
		return Skip
	}
	return v
}

func (t Transaction) removesAny() bool {
	return slices.ContainsFunc(t, func(w Write) bool { return w.removes() })
}

// replacesParent reports whether a table is written after one of its rows was removed.
func (t Transaction) replacesParent() bool {
	removed := map[string]bool{}
	for _, w := range t {
		if removed[w.Key.Table] && !w.removes() {
			return true
		}
		removed[w.Key.Table] = removed[w.Key.Table] || w.removes()
	}
	return false
}

// reached returns the rows that a cascade has changed, and whose entries the transaction has not removed afterwards.
func (g *Generator) reached(t Transaction, after Snapshot) (keys []Key) {
	parents, removed, hit := map[Key]string{}, map[Key]bool{}, map[Key]bool{}
	for _, w := range t {
		parents[w.Key] = g.rows[w.Key].Parent
	}
	for _, w := range t {
		if value, given := w.Set[parentColumn]; given && value != Null {
			parents[w.Key], _ = value.Unquoted()
		} else if given || w.Kind != Update {
			parents[w.Key] = ""
		}
		removed[w.Key], hit[w.Key] = w.removes(), hit[w.Key] && !w.removes()
		for k, id := range parents {
			if child := g.Table(k.Table); w.removes() && strings.HasPrefix(child.Action, "ON DELETE") && (Key{child.Parent.Name, id}) == w.Key {
				hit[k] = true
			}
		}
	}
	for k, parent := range parents {
		if !removed[k] && (hit[k] || after[k].Version == "" || after[k].Parent != parent) {
			keys = append(keys, k)
		}
	}
	for k, before := range g.rows {
		if _, written := parents[k]; !written && before != after[k] {
			keys = append(keys, k)
		}
	}
	return keys
}

// Acknowledged records a transaction that the grid has taken. The reference must commit it if, and only if, v is Commit.
func (g *Generator) Acknowledged(t Transaction, trial *Trial, v Verdict) {
	switch v {
	case Commit:
		for _, k := range g.reached(t, trial.After) {
			g.frozen[k] = true
		}
		g.See(trial.After)
	case Reject:
		g.Expected.Rejected = append(g.Expected.Rejected, t)
	case Either:
		g.Expected.Doubtful = t
	case Skip:
	}
	for _, w := range t {
		stray := w.Set[strayField] != ""
		if v != Commit || stray {
			g.frozen[w.Key], g.frozen[Key{w.Key.Table, strings.ToLower(w.Key.ID)}] = true, true
		}
		if stray {
			g.Expected.Strays = append(g.Expected.Strays, w.Key)
		}
	}
}
