package group

import (
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/spacegrid/spacegrid/grid/internal/control"
)

// HaltState stops a state machine at the first log entry that it cannot decode.
type HaltState struct {
	Err    error
	Halted atomic.Bool // Err is set; for other goroutines
	End    func(error) // called once
}

// Halt stops the state machine, with an error that matches control.ErrTooNew.
func (h *HaltState) Halt(err error) {
	if !errors.Is(err, control.ErrTooNew) {
		err = fmt.Errorf("%w: %w", control.ErrTooNew, err)
	}
	h.haltFor(err)
}

// haltFor is Halt for any reason.
func (h *HaltState) haltFor(err error) {
	if h.Err != nil {
		return
	}
	h.Err = err
	h.Halted.Store(true)
	h.End(err)
}
