package check

import (
	"math"
	"slices"
)

// Placement is one write that gives an entry an indexed value. Its token is unique, and is stored in the entry.
type Placement struct {
	Token, Key, Value string
	Leased            bool // the entry may expire at any time
}

// Search is one search of a transaction for the entries with a value.
type Search struct {
	Value   string   `json:"value"`
	Limit   int      `json:"limit"`             // how many entries may have the value
	Found   []string `json:"found,omitempty"`   // their tokens
	Partial bool     `json:"partial,omitempty"` // it has stopped early, so there may be more
}

// LimitRequest is a request that searches, and may place or remove one entry. It is Done also if it has decided to do
// neither. Searches and Removed are known only then.
type LimitRequest struct {
	Line         int
	Kind         string
	Call, Return int64
	Outcome      Outcome
	Searches     []Search
	Placed       Placement // without a token if there is none
	Removed      string    // the token of the placement that it has ended
	// MayRemoveValue and MayRemoveKey say which placements it may have ended, if Removed cannot.
	MayRemoveValue, MayRemoveKey string
}

// PhantomVerdict counts what a history of searches shows.
type PhantomVerdict struct {
	Exceeded     int // searches that found more entries than the limit allows
	WriteSkews   int // pairs of transactions that placed an entry, each without finding the other's
	Stale        int // searches that missed an earlier placement, or found one that was removed earlier
	Invented     int // matches that nobody has placed, or that a search has found twice
	RemovedTwice int
	Complaints   []string
}

// Phantoms checks transactions that keep a limit by searching for a value before they give it to an entry. An exceeded
// limit may be gone before anybody searches again, so each search is also compared with every placement of its value.
func Phantoms(requests []LimitRequest) PhantomVerdict {
	c := phantomCheck{placers: map[string]*LimitRequest{}, removers: map[string]*LimitRequest{}, placed: map[string][]*LimitRequest{}, until: map[string]int64{}}
	c.index(requests)
	for i := range requests {
		if r := &requests[i]; r.Outcome == Done {
			for j := range r.Searches {
				c.checkFound(r, &r.Searches[j])
				c.checkMissed(r, &r.Searches[j])
			}
		}
	}
	c.v.Complaints = c.said
	return c.v
}

// phantomCheck is a history of searches while it is judged.
type phantomCheck struct {
	placers, removers map[string]*LimitRequest   // by token; a placer's outcome may be unknown
	placed            map[string][]*LimitRequest // the certain placers, by value
	until             map[string]int64           // by token, the earliest time at which a certain placement may have ended
	said              complaints
	v                 PhantomVerdict
}

func (c *phantomCheck) index(requests []LimitRequest) {
	byValue, byKey := map[string]int64{}, map[string]int64{}
	earliest := func(times map[string]int64, name string, at int64) {
		if known, ok := times[name]; name != "" && (!ok || at < known) {
			times[name] = at
		}
	}
	for i := range requests {
		r := &requests[i]
		if r.Outcome == Refused {
			continue
		}
		earliest(byValue, r.MayRemoveValue, r.Call)
		earliest(byKey, r.MayRemoveKey, r.Call)
		earliest(c.until, r.Removed, r.Call)
		if r.Placed.Token != "" {
			c.placers[r.Placed.Token] = r
		}
		if r.Placed.Token != "" && r.Outcome == Done {
			c.placed[r.Placed.Value] = append(c.placed[r.Placed.Value], r)
		}
		if other := c.removers[r.Removed]; other != nil {
			c.v.RemovedTwice++
			c.said.addf("lines %d and %d have both removed %s", other.Line, r.Line, r.Removed)
		} else if r.Removed != "" {
			c.removers[r.Removed] = r
		}
	}
	for token, r := range c.placers {
		earliest(c.until, token, math.MaxInt64)
		if r.Placed.Leased {
			earliest(c.until, token, r.Call)
		}
		if at, ok := byValue[r.Placed.Value]; ok {
			earliest(c.until, token, at)
		}
		if at, ok := byKey[r.Placed.Key]; ok {
			earliest(c.until, token, at)
		}
	}
}

// checkFound judges the matches of a search.
func (c *phantomCheck) checkFound(r *LimitRequest, s *Search) {
	if len(s.Found) > s.Limit {
		c.v.Exceeded++
		c.said.addf("line %d: the limit of %d is exceeded: %s has found %v with the value %s", r.Line, s.Limit, r.Kind, s.Found, s.Value)
	}
	for i, token := range s.Found {
		placer, remover := c.placers[token], c.removers[token]
		switch {
		case placer == nil || placer.Placed.Value != s.Value || placer.Call > r.Return || slices.Contains(s.Found[:i], token):
			c.v.Invented++
			c.said.addf("line %d: %s has found %v with the value %s, but %s was not given it, or only once", r.Line, r.Kind, s.Found, s.Value, token)
		case remover != nil && remover.Return < r.Call:
			c.v.Stale++
			c.said.addf("line %d: %s has found %s, which line %d had removed", r.Line, r.Kind, token, remover.Line)
		}
	}
}

// checkMissed judges the placements that a search has not found. r precedes each of those in the serial order.
func (c *phantomCheck) checkMissed(r *LimitRequest, s *Search) {
	for _, placer := range c.placed[s.Value] {
		switch {
		case placer == r || !c.missed(r, s, placer):
		case placer.Return < r.Call:
			c.v.Stale++
			c.said.addf("line %d: %s has missed %s, which line %d had given the value %s", r.Line, r.Kind, placer.Placed.Token, placer.Line, s.Value)
		case r.Line < placer.Line && slices.ContainsFunc(placer.Searches, func(theirs Search) bool { return c.missed(placer, &theirs, r) }):
			c.v.WriteSkews++
			c.said.addf("lines %d (%s) and %d (%s): each has searched without finding what the other wrote, with the value %s", r.Line, r.Kind, placer.Line, placer.Kind, s.Value)
		}
	}
}

// missed reports whether a search of r lacks a placement that nobody can have ended by then.
func (c *phantomCheck) missed(r *LimitRequest, s *Search, placer *LimitRequest) bool {
	p := &placer.Placed
	return p.Token != "" && p.Value == s.Value && !s.Partial && !slices.Contains(s.Found, p.Token) && c.until[p.Token] > r.Return
}
