package check

import (
	"reflect"
	"testing"
)

// Each anomaly of searches is counted as what it is, and what an expiry or an unknown outcome explains is none.
func TestPhantoms(t *testing.T) {
	type history = []LimitRequest
	find := func(call int64, found ...string) LimitRequest {
		return LimitRequest{Call: call, Return: call + 5, Outcome: Done, Searches: []Search{{Value: "v", Limit: 2, Found: found}}}
	}
	with := func(r LimitRequest, change func(*LimitRequest)) LimitRequest { change(&r); return r }
	place := func(call int64, token string, found ...string) LimitRequest {
		return with(find(call, found...), func(r *LimitRequest) { r.Placed = Placement{Token: token, Key: "key-" + token, Value: "v"} })
	}
	remove := func(call int64, token string) LimitRequest {
		return with(find(call, token), func(r *LimitRequest) { r.Removed = token })
	}
	unknown := func(r *LimitRequest) { r.Outcome, r.Searches = Unknown, nil }
	for name, c := range map[string]struct {
		history history
		want    PhantomVerdict
	}{
		"serial":            {history: history{place(0, "a"), place(1, "b", "a"), find(10, "a", "b"), find(2)}},
		"removed":           {history: history{place(0, "a"), remove(10, "a"), place(12, "b")}},
		"expired":           {history: history{with(place(0, "a"), func(r *LimitRequest) { r.Placed.Leased = true }), place(1, "b"), find(10, "b")}},
		"perhaps removed":   {history: history{place(0, "a"), {Call: 6, Return: 7, MayRemoveValue: "v"}, find(10, "a"), find(20)}},
		"deleted by key":    {history: history{place(0, "a"), {Call: 6, Return: 7, Outcome: Done, MayRemoveKey: "key-a"}, find(10)}},
		"perhaps placed":    {history: history{with(place(0, "a"), unknown), find(10), find(20, "a")}},
		"a partial search":  {history: history{place(0, "a"), place(1, "b", "a"), with(find(10, "a"), func(r *LimitRequest) { r.Searches[0].Partial = true })}},
		"exceeded":          {history{place(0, "a"), place(1, "b", "a"), with(place(2, "c"), unknown), find(10, "a", "b", "c")}, PhantomVerdict{Exceeded: 1}},
		"write skew":        {history{place(0, "a"), place(1, "b")}, PhantomVerdict{WriteSkews: 1}},
		"missed":            {history{place(0, "a"), find(10), remove(20, "a")}, PhantomVerdict{Stale: 1}},
		"found when gone":   {history{place(0, "a"), remove(10, "a"), find(20, "a")}, PhantomVerdict{Stale: 1}},
		"found but refused": {history{with(place(0, "a"), func(r *LimitRequest) { r.Outcome = Refused }), find(10, "a")}, PhantomVerdict{Invented: 1}},
		"found twice":       {history{place(0, "a"), find(10, "a", "a")}, PhantomVerdict{Invented: 1}},
		"removed twice":     {history{place(0, "a"), remove(10, "a"), remove(11, "a")}, PhantomVerdict{RemovedTwice: 1}},
	} {
		for i := range c.history {
			c.history[i].Line = i + 1
		}
		got := Phantoms(c.history)
		complaints := got.Complaints
		if got.Complaints = nil; !reflect.DeepEqual(got, c.want) || (len(complaints) == 0) != reflect.DeepEqual(got, PhantomVerdict{}) {
			t.Errorf("%s: %+v, %q", name, got, complaints)
		}
	}
}
