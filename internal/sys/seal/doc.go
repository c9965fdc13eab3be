// Package seal decides whether a member of a grid with standby sites may serve.
//
// A [Site] is what the cluster has agreed on: its name, its generation, and a [Record] of a switch or a promotion. A [State] adds
// what only one member knows: whether it has confirmed the generation since it started, and when the backup last stored an object.
// [State.Refusal] is a pure function of the two and of the clock. A [Gate] publishes a member's State to its request paths.
//
// The package reads no storage and sends nothing. grid/internal/backups does that, and tells the Gate.
package seal
