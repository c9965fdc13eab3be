// Package fencing tests the fencing tokens of locks with real processes: three members whose leader
// is killed, two workers of which one is frozen while it holds the lock, and a resource that checks
// their tokens. It has only tests, under the build tag proof. -fencing.rounds makes them longer.
package fencing
