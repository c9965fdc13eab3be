package txqueue

import (
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/structure"
)

// Key identifies an entry.
type Key struct {
	Space space.ID
	Key   string
}

// Entry is an entry as a batch has read or written it.
type Entry struct {
	space.Entry
	Present     bool
	Speculative bool // an uncommitted write of the batch, without a version yet
	// ByContent means that the reader's commit must validate the speculative value, because its batch is not merged.
	ByContent   bool
	versionOnly bool          // it cannot be read from the overlay
	Lease       time.Duration // of a speculative entry whose Deadline is not known yet; otherwise space.Forever
	users       int           // members that have read or written it
	Elements    *Elements     // of a speculative structure
}

// Elements is the uncommitted content of a structure.
type Elements struct {
	// Unless Base is 0, the content is what the writes in Tried make of the stored structure of that version.
	Base  space.Seq
	Tried [][]byte
	Local *structure.Structure // if Base is 0
}
