package datapump

import "errors"

// ErrMissed is matched, together with a *ForeignError, by the error of a Fence if the sink stands before the origin of the
// offered history, and a snapshot cannot replace the changes in between. The partition is then stopped until [Pump.Resync],
// and [Pump.Flush] fails with that error.
var ErrMissed = errors.New("datapump: the sink has missed changes that a snapshot cannot replace")

// missed reports whether a feed waits for an operator because of ErrMissed.
func (f *feed) missed() bool {
	return f.state == Stopped && !f.asked.resync && errors.Is(f.err, ErrMissed)
}
