package source

import "context"

// IDRange is the ids from First to Last, in steps of a sequence's increment.
type IDRange struct {
	First int64 `json:"first"`
	Last  int64 `json:"last"`
}

// Sequence is the state of the sequence of a table's key.
type Sequence struct {
	// Name changes if the key gets another sequence.
	Name string
	// Last is the last value that it has given out. It is unknown unless Started is set.
	Last    int64
	Started bool
	// Step is its increment, and Left the number of further values that it has and the key can hold. Left is 0 if it counts
	// down, cycles, or cannot be read.
	Step, Left int64
	// Behind says that a row has its next value, and Taken that a row has an id of the ranges that were asked about.
	Behind, Taken bool
}

// Reserver is a Sequencer from which the grid keeps a reserve of ids for an outage.
type Reserver interface {
	Sequencer
	// IDReserve returns how many ids to keep for a table, and whether its settings say so. It does no I/O.
	IDReserve(table int) (size int, set bool)
	// Sequence reads the sequence of a table's key without advancing it. It fails as NextIDs does.
	Sequence(ctx context.Context, table int, reserved []IDRange) (Sequence, error)
}

// SequencePoller is a Reserver that can tell cheaply whether sequences have been set back.
type SequencePoller interface {
	// LastValues returns Sequence.Last for each Sequence.Name, by one query. It is the least integer for one that has not
	// started, and the greatest for one that cannot be read.
	LastValues(ctx context.Context, names []string) ([]int64, error)
}
