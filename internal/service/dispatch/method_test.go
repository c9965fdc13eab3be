package dispatch

import "testing"

// Calls that wait for methods are blocked at a hot key, and otherwise only while a member is fully used by what no worker can take.
func TestBlockedCalls(t *testing.T) {
	for name, c := range map[string]struct {
		rates          MethodRates
		member, worker float64 // their processor use
		want           float64
	}{
		"a hot key":                    {MethodRates{Contended: 900}, 0.3, 0.1, 30},
		"short runs on a full member":  {MethodRates{Short: 900}, 0.95, 0.1, 30},
		"short runs on an idle member": {MethodRates{Short: 900}, 0.4, 0.95, 0},
		"a member that only commits":   {MethodRates{Passed: 900}, 0.95, 0.5, 30},
		"a member that computes":       {MethodRates{Passed: 900, Own: 0.6}, 0.95, 0.95, 0},
	} {
		load := sum([]memberReport{{Units: map[string]Load{"u": {Instances: []Instance{
			{Name: "m", CPU: c.member, Calling: 10, MethodRates: &c.rates}, {Name: "w", Worker: true, CPU: c.worker, Calling: 20},
		}}}}}).Units["u"]
		if load.Blocked != c.want {
			t.Errorf("%s: %v calls are blocked, want %v", name, load.Blocked, c.want)
		}
	}
}
