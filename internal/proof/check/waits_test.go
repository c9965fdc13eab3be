package check

import (
	"math"
	"testing"
)

// Nobody may be sent away from an entry that was there all the while, nor when it
// came while he waited; what came too late, or was somebody else's, does not count.
func TestWaits(t *testing.T) {
	stays := []Stay{
		{Key: "early", Kind: "k", From: 10, Until: 20},
		{Key: "a", Kind: "k", From: 100, Until: 200},
		{Key: "left", Kind: "l", From: 100, Until: math.MaxInt64},
	}
	for name, c := range map[string]struct {
		miss   Miss
		missed int
	}{
		"nothing of its kind":                {Miss{Kind: "m", Call: 110, Return: 120}, 0},
		"before there was one":               {Miss{Kind: "k", Call: 90, Return: 120}, 0},
		"another one may have taken it":      {Miss{Kind: "k", Call: 150, Return: 201}, 0},
		"it was there":                       {Miss{Kind: "k", Call: 110, Return: 120}, 1},
		"it was left":                        {Miss{Kind: "l", Call: 500, Return: 520}, 1},
		"it came long before the wait ended": {Miss{Kind: "k", Call: 50, Return: 190, Wait: 100}, 1},
		"it came as the wait ended":          {Miss{Kind: "k", Call: 5, Return: 190, Wait: 100}, 0},
	} {
		if got := Waits(stays, []Miss{c.miss}, 10); got.Missed != c.missed || len(got.Complaints) != c.missed {
			t.Errorf("%s: %+v, want %d", name, got, c.missed)
		}
	}
}

// A dead waiter explains one missed entry of its kind, and only for a while.
func TestWithoutHeld(t *testing.T) {
	a, b := Stay{Key: "a", Kind: "k", From: 100, Until: 900}, Stay{Key: "b", Kind: "k", From: 105, Until: 900}
	dead, soon := Miss{Kind: "k", Call: 10, Return: 20}, Miss{Kind: "k", Call: 110, Return: 120}
	for name, c := range map[string]struct {
		miss        Miss
		stays       []Stay
		abandoned   []Miss
		unexplained int
	}{
		"no dead waiter":             {soon, []Stay{a}, nil, 1},
		"one for the entry":          {soon, []Stay{a}, []Miss{dead}, 0},
		"one for two entries":        {soon, []Stay{a, b}, []Miss{dead}, 1},
		"one for each":               {soon, []Stay{a, b}, []Miss{dead, dead}, 0},
		"one of another kind":        {soon, []Stay{a}, []Miss{{Kind: "l", Call: 10, Return: 20}}, 1},
		"one that came after it":     {soon, []Stay{a}, []Miss{{Kind: "k", Call: 101, Return: 109}}, 1},
		"held for too long":          {Miss{Kind: "k", Call: 151, Return: 160}, []Stay{a}, []Miss{dead}, 1},
		"held during an outage":      {Miss{Kind: "k", Call: 510, Return: 520}, []Stay{a}, []Miss{dead, {Kind: "l", Call: 400, Return: 500}}, 0},
		"a wait that outlasts holds": {Miss{Kind: "k", Call: 110, Return: 220, Wait: 100}, []Stay{a}, []Miss{dead}, 1},
	} {
		if got := WithoutHeld([]Miss{c.miss, c.miss}, c.stays, c.abandoned, 50, 10); len(got) != 2*c.unexplained {
			t.Errorf("%s: %+v", name, got)
		}
	}
}
