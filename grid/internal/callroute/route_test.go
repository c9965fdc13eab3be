package callroute

import (
	"slices"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
)

// routes returns the routes of a call that every route leaves, up to one that ends it in any case.
func routes(f Facts) (all []Route) {
	if f.Level == 0 {
		f.Level = space.NewestLevel
	}
	for range 8 {
		r := Choose(&f)
		if all = append(all, r); r&(Single|Transact|Decline|Worker|Here) != 0 || r == Routed && f.Place == Follower {
			break
		}
		f.Tried |= r
	}
	return all
}

func TestChoose(t *testing.T) {
	short, medium, long := Handler{Hosted: true, Length: Short}, Handler{Hosted: true, Length: Medium}, Handler{Hosted: true, Length: Long}
	with := func(change func(*Handler)) Handler {
		h := short
		change(&h)
		return h
	}
	leaves, across := with(func(h *Handler) { h.LeavesGroup = true }), with(func(h *Handler) { h.Across = true })
	contended := with(func(h *Handler) { h.LeavesGroup, h.LeavesRouted = true, true })
	confined := with(func(h *Handler) { h.Confined = true })
	reads, readsLong := Handler{Hosted: true, Length: Medium, NeedsReplica: true}, Handler{Hosted: true, Length: Long, NeedsReplica: true}

	for name, c := range map[string]struct {
		facts Facts
		want  []Route
	}{
		"an idle caller":                 {Facts{Calls: 3, Handler: long}, []Route{Single}},
		"short calls":                    {Facts{Calls: 64, Handler: short}, []Route{Shared, Single}},
		"medium calls":                   {Facts{Calls: 64, Handler: medium}, []Route{Spread, Shared, Single}},
		"long calls":                     {Facts{Calls: 64, Handler: long}, []Route{Spread, Single}},
		"calls that mostly read":         {Facts{Calls: 64, Handler: reads}, []Route{ToFollower, Shared, Single}},
		"long calls that mostly read":    {Facts{Calls: 64, Handler: readsLong}, []Route{ToFollower, Single}},
		"a released client's reads":      {Facts{Place: Leader, Unplaced: true, Handler: reads}, []Route{ToFollower, Lane, Routed, Transact}},
		"a run that computes":            {Facts{Place: Runner, Handler: long}, []Route{Worker}},
		"a run that others wait for":     {Facts{Place: Runner, Awaited: true, Handler: long}, []Route{Here}},
		"a long run that mostly reads":   {Facts{Place: Runner, Handler: readsLong}, []Route{Here}},
		"a short run":                    {Facts{Place: Runner, Handler: short}, []Route{Here}},
		"a probe of a long call":         {Facts{Calls: 64, Probe: true, Handler: long}, []Route{Shared, Single}},
		"long calls for a warm key":      {Facts{Calls: 64, KeyCalls: 8, Handler: long}, []Route{Single}},
		"long calls for a hot key":       {Facts{Calls: 64, KeyCalls: 60, Handler: long}, []Route{Shared, Single}},
		"a large request":                {Facts{Calls: 64, Large: true, Handler: short}, []Route{Single}},
		"a script":                       {Facts{Calls: 64, Script: true, Probe: true}, []Route{Single}},
		"scripts for a hot key":          {Facts{Calls: 64, KeyCalls: 60, Script: true}, []Route{Shared, Single}},
		"a caller's retry":               {Facts{Calls: 64, Retry: true, Handler: short}, []Route{Single}},
		"members of an earlier release":  {Facts{Calls: 64, Level: space.LevelColumns, Probe: true}, []Route{Spread, Single}},
		"a leader's own short calls":     {Facts{Calls: 64, Leads: true, Handler: short}, []Route{Single}},
		"a leader's own long calls":      {Facts{Calls: 64, Leads: true, Handler: long}, []Route{Spread, Single}},
		"short on the leader":            {Facts{Place: Leader, Handler: short}, []Route{Lane, Routed, Transact}},
		"medium on the leader":           {Facts{Place: Leader, Handler: medium}, []Route{Lane, Routed, Transact}},
		"long on the leader":             {Facts{Place: Leader, Handler: long}, []Route{Alone, Routed, Transact}},
		"a key with a queue":             {Facts{Place: Leader, Queued: true, Handler: short}, []Route{Queue, Routed, Transact}},
		"a script on the leader":         {Facts{Place: Leader}, []Route{Alone, Transact}},
		"several groups":                 {Facts{Place: Leader, Handler: leaves}, []Route{Routed, Transact}},
		"contended in several groups":    {Facts{Place: Leader, Queued: true, Handler: contended}, []Route{Transact}},
		"a retry on the leader":          {Facts{Place: Leader, Retry: true, Handler: short}, []Route{Transact}},
		"a retry of a confined handler":  {Facts{Place: Leader, Retry: true, Handler: confined}, []Route{Lane, Transact}},
		"a released client's short call": {Facts{Place: Leader, Unplaced: true, Handler: short}, []Route{Lane, Routed, Transact}},
		"a released client's long call":  {Facts{Place: Leader, Unplaced: true, Handler: long}, []Route{Spread, Alone, Routed, Transact}},
		"HandleAcross at an old level":   {Facts{Place: Leader, Level: space.LevelMethods - 1, Handler: across}, []Route{Transact}},
		"a follower":                     {Facts{Place: Follower, HasReplica: true, Handler: long}, []Route{Alone, Routed}},
		"a follower, several groups":     {Facts{Place: Follower, HasReplica: true, Handler: leaves}, []Route{Routed}},
		"a follower, contended":          {Facts{Place: Follower, HasReplica: true, Handler: contended}, []Route{Decline}},
		"a follower at an old level":     {Facts{Place: Follower, HasReplica: true, Level: space.LevelGroups - 1, Handler: leaves}, []Route{Transact}},
		"a member without data":          {Facts{Place: Follower, Handler: long}, []Route{Routed}},
		"a follower without the handler": {Facts{Place: Follower, HasReplica: true}, []Route{Decline}},
		"a retry on a follower":          {Facts{Place: Follower, HasReplica: true, Retry: true, Handler: long}, []Route{Decline}},
	} {
		if got := routes(c.facts); !slices.Equal(got, c.want) {
			t.Errorf("%s: the routes are %v, want %v", name, got, c.want)
		}
	}
}

func TestWhichCallsPauseAQueue(t *testing.T) {
	for name, c := range map[string]struct {
		facts Facts
		next  Route
		want  bool
	}{
		"it has left a queue":             {Facts{Tried: Queue}, Routed, true},
		"its key has got a queue":         {Facts{Tried: Lane, Queued: true}, Routed, true},
		"it has lost twice":               {Facts{Tried: Alone | Routed}, Transact, true},
		"nothing contends":                {Facts{Tried: Lane}, Routed, false},
		"it has yet to try its group":     {Facts{Queued: true}, Queue, false},
		"a retry":                         {Facts{Queued: true, Retry: true}, Transact, false},
		"many calls of its handler leave": {Facts{Tried: Queue, Handler: Handler{LeavesGroup: true}}, Transact, false},
	} {
		if got := c.facts.PausesQueue(c.next); got != c.want {
			t.Errorf("%s: %v, want %v", name, got, c.want)
		}
	}
}

func TestMeter(t *testing.T) {
	var m Meter
	for _, step := range []struct {
		what   string
		runs   int
		took   time.Duration
		stalls int
		want   Length
	}{
		{"short runs", 500, 10 * time.Microsecond, 0, Short},
		{"an interrupted run", 1, time.Second, 1, Short},
		{"runs of 80 µs", 500, 80 * time.Microsecond, 0, Medium},
		{"runs of 200 µs", 500, 200 * time.Microsecond, 0, Long},
		{"short runs again", 100, 10 * time.Microsecond, 0, Short},
		{"more of them", 500, 10 * time.Microsecond, 0, Short},
		{"runs that never end", 0, 0, 6, Long},
	} {
		for range step.runs {
			m.CountRun(Run{Time: step.took})
		}
		for range step.stalls {
			m.CountStall()
		}
		if got := m.Length(); got != step.want {
			t.Errorf("after %s the length is %d, want %d", step.what, got, step.want)
		}
	}
}

// A handler needs a replica unless most of its runs compute for longer than the leader would take to serve their reads.
func TestWhichHandlersNeedAReplica(t *testing.T) {
	const us = time.Microsecond
	sale := Run{Time: 80 * us, Reading: 20 * us, Reads: 5}
	for name, c := range map[string]struct {
		runs []Run // in turn
		want Handler
	}{
		"200 µs and two reads":       {[]Run{{Time: 210 * us, Reading: 5 * us, Reads: 2}}, Handler{Length: Long}},
		"5 ms and 100 reads":         {[]Run{{Time: 5200 * us, Reading: 200 * us, Reads: 100}}, Handler{Length: Long}},
		"80 µs and one read":         {[]Run{{Time: 80 * us, Reading: 2 * us, Reads: 1}}, Handler{Length: Medium}},
		"80 µs and five reads":       {[]Run{sale}, Handler{Length: Medium, NeedsReplica: true}},
		"the same, with cold caches": {[]Run{{Time: 320 * us, Reading: 80 * us, Reads: 5}}, Handler{Length: Long, NeedsReplica: true}},
		"200 µs and 100 reads":       {[]Run{{Time: 400 * us, Reading: 200 * us, Reads: 100}}, Handler{Length: Long, NeedsReplica: true}},
		"a read that waits":          {[]Run{{Time: 5020 * us, Reading: 5000 * us, Reads: 1}}, Handler{Length: Long, NeedsReplica: true}},
		"a wait for an id":           {[]Run{{Time: 5020 * us, Waiting: 5000 * us, Reads: 1}}, Handler{Length: Long, NeedsReplica: true}},
		"interrupted now and then":   {[]Run{sale, sale, {Time: time.Second, Reads: 5}}, Handler{Length: Long, NeedsReplica: true}},
		"a short run":                {[]Run{{Time: 10 * us, Reads: 1}}, Handler{Length: Short, NeedsReplica: true}},
	} {
		var m Meter
		for i := range 300 {
			m.CountRun(c.runs[i%len(c.runs)])
		}
		if got := m.Report().Handler(); got != c.want {
			t.Errorf("%s: %+v, want %+v", name, got, c.want)
		}
	}
	if got := Report(0).Handler(); got != (Handler{Length: Medium}) {
		t.Errorf("an unknown handler is %+v", got)
	}
}
