package dispatch

import "testing"

// A call that only waits for a method is no work that a worker could take, so it does not outweigh that method's run.
func TestRoutesThatWaitDoNotHideAHotKey(t *testing.T) {
	for calling, want := range map[float64]MethodLimit{0: "", 8: LimitHotKey} {
		in := Instance{Rates: Rates{Running: 8, Completed: 160}, Calling: calling, MethodRates: &MethodRates{Contended: 158}}
		if got := methodLimit([]Instance{in}); got != want {
			t.Errorf("with %v of 8 calls waiting for a method, the limit is %q, want %q", calling, got, want)
		}
	}
}
