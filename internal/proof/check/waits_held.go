package check

import "slices"

// WithoutHeld returns the misses that holds for dead waiters do not explain. A waiter whose caller has gone is still offered one
// entry, which other takes do not find until the leader has noticed. abandoned are the waits whose outcome is unknown.
//
// Each of them explains one entry of its kind, for at most hold after that was written or, if later, after any wait was abandoned.
// The latter stands for the end of an outage.
func WithoutHeld(misses []Miss, stays []Stay, abandoned []Miss, hold, bound int64) (unexplained []Miss) {
	held, unused := map[string]bool{}, slices.Clone(abandoned)
	explains := func(m Miss, s Stay) bool {
		since := s.From
		for _, w := range abandoned {
			if w.Return <= m.Return {
				since = max(since, w.Return)
			}
		}
		if m.Call+m.Wait > since+hold {
			return false
		}
		if at := slices.IndexFunc(unused, func(w Miss) bool { return w.Kind == s.Kind && w.Call < s.From }); at >= 0 && !held[s.Key] {
			held[s.Key], unused = true, slices.Delete(unused, at, at+1)
		}
		return held[s.Key]
	}
	for _, m := range misses {
		if slices.ContainsFunc(stays, func(s Stay) bool {
			return s.Kind == m.Kind && s.From < m.lastChance(bound) && s.Until > m.Return && !explains(m, s)
		}) {
			unexplained = append(unexplained, m)
		}
	}
	return unexplained
}
