// Package stack spares short goroutines the growing of their stacks.
package stack

// room is what a request takes of a stack, about.
const room = 12 << 10

// Reserve is the first call of a goroutine that is known to go deep. A stack grows by being
// copied frame by frame, several times on the way down; here that happens once, while it is empty.
func Reserve() { occupy(0) }

// occupy has a large frame, which it touches only for an argument that it never gets.
//
//go:noinline
func occupy(at int) byte {
	if at == 0 {
		return 0
	}
	var frame [room]byte
	frame[at/2] = 1
	return frame[at]
}
