package replica

import "io"

// StateMachine is the replicated state machine of a group. The group never calls its methods
// concurrently.
type StateMachine interface {
	// Apply applies the commands of one log entry in order, and returns one reply for each. It must
	// be deterministic, depending only on the state and the commands. It cannot fail, and must not
	// retain the commands' bytes. index is the entry's log index and increases with every call. The
	// replies are passed unmodified to the submitters of the commands, if they are on this member.
	Apply(index uint64, commands [][]byte) (replies [][]byte)

	// Image captures a point-in-time view of the state, which can be exported while Apply
	// continues. Its running time must not grow with the number of entries in the state.
	Image() (Image, error)

	// Restore replaces the state with one that Image.Export wrote, read from r. On error the state
	// must be unchanged. Restore blocks while r does. A new replica may be inspected while it waits
	// for r, so the state must only change after the last read.
	//
	// Before Restore, the group cancels a snapshot that it is taking, and closes its Image.
	//
	// A snapshot may contain only a reference to where the state can be loaded from. In that case
	// Restore returns a non-nil rest, which the group runs in the background, and the state stays
	// unchanged until rest has built it. Meanwhile the replica takes part in the group, and entries
	// that are committed are applied afterwards.
	Restore(r io.Reader) (rest func() error, err error)
}

// Image is a point-in-time snapshot of the state, captured by StateMachine.Image.
type Image interface {
	// Export serializes the snapshot to w. It runs concurrently with Apply and blocks while w does.
	// It may be called again after an error.
	Export(w io.Writer) error
	// Close releases the snapshot.
	Close()
}

// KeptImage is an Image that is notified once the snapshot store has accepted it.
type KeptImage interface {
	Image
	// Kept is called before Close, and must not block. An in-memory store keeps the Image itself,
	// so Export may be called after Kept or not at all.
	Kept()
}
