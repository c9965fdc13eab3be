// Package sweeptest shortens tests that repeat one scenario for many seeds or cases. The race detector makes
// each case ten times slower and learns little from the repetitions, so it runs with -short, and then gets a
// tenth of them. Without -short, all run.
package sweeptest

import "testing"

const shortDivisor = 10

// Count returns how many of n repetitions to run, which is at least one if n is.
func Count[N int | uint64](n N) N {
	if testing.Short() {
		return (n + shortDivisor - 1) / shortDivisor
	}
	return n
}

// Cases returns the cases to run. They are evenly spaced, and include the first.
func Cases[T any](all []T) []T {
	some := make([]T, Count(len(all)))
	for i := range some {
		some[i] = all[i*len(all)/len(some)]
	}
	return some
}
