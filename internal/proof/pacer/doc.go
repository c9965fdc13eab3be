// Package pacer waits for short times more exactly than the runtime's timers do. Load generators and
// simulated network delays use it.
package pacer
