package lua

import (
	"errors"
	"testing"
)

// A long run yields at regular steps, is still ended at its limit, and cannot catch an error of Yield.
func TestYield(t *testing.T) {
	program, err := Compile("test", "pcall(function() while true do end end)")
	if err != nil {
		t.Fatal(err)
	}
	errStop := errors.New("stop")
	for want, wantYields := range map[error]int{ErrSteps: 9, errStop: 3} {
		yields := 0
		c := Config{Limits: Limits{Steps: 10 * yieldSteps, Bytes: 1 << 20}, Globals: NewList(nil), Yield: func() error {
			if yields++; yields == wantYields && errors.Is(want, errStop) {
				return errStop
			}
			return nil
		}}
		if err := program.Run(c, func(*State, Value) {}); !errors.Is(err, want) || yields != wantYields {
			t.Errorf("%v after %d yields, want %v after %d", err, yields, want, wantYields)
		}
	}
}
