// Package timers fires timers at a steady rate on three member processes while their leader is killed. It checks that each
// takes effect once and none early, and reports how late they are. It has only tests, which need the build tag proof.
package timers
