package judge

import (
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/connect/source"
	"github.com/spacegrid/spacegrid/internal/network/access"
)

// The verbs of a Request.
const (
	DoAsk = "verdict"     // answers with an answer
	DoEnd = "verdict-end" // answers whether the database has committed the proposal
)

// Request is a request to the host, in the JSON of Service.Operate.
type Request struct {
	Do     string `json:"do"`
	Reader uint64 `json:"reader"`

	// Proposal belongs to DoAsk. Without writes, the answer only says that the sink has all commits so far.
	source.Proposal
	// Cause says why the transaction waits.
	Cause Cause `json:"cause,omitzero"`
	// Again says that an earlier proposal of the transaction has met a lock. It is not counted once more.
	Again bool `json:"again,omitempty"`
	// Inexact says that the committed changes may differ from the proposal. Its rows are then rolled back in any case.
	Inexact bool `json:"inexact,omitempty"`

	// Ticket and Outcome belong to DoEnd.
	Ticket  string  `json:"ticket,omitempty"`
	Outcome Outcome `json:"outcome,omitempty"`
}

// Cause is why a transaction waits: a constraint that only the database checks, or a unique one whose values its rows swap.
// Constraint is empty if the transaction has asked to wait.
type Cause struct {
	Space      space.ID `json:"space"`
	Constraint string   `json:"constraint,omitempty"`
}

// Outcome is that of an approved transaction in the grid. Any other value is an unknown one.
type Outcome string

// The outcomes.
const (
	Committed Outcome = "committed"
	Aborted   Outcome = "aborted"
	Unknown   Outcome = "unknown"
)

// Fence is the entry that an approved commit must find unchanged.
type Fence struct {
	Partition space.PartitionID `json:"partition"`
	Space     space.ID          `json:"space"`
	Key       []byte            `json:"key"`
	Version   space.Seq         `json:"version"`
}

// Check returns the operation that does so.
func (f *Fence) Check() space.Op {
	return space.Op{Code: space.OpCheck, Home: f.Partition, Space: f.Space, Key: f.Key, Match: f.Version}
}

// answer is an objection, or else an approval.
type answer struct {
	Objection *source.Objection `json:"objection,omitempty"`
	Ticket    string            `json:"ticket,omitempty"`
	Fence     Fence             `json:"fence,omitzero"`
}

// Permit returns an error unless a user may make the proposed writes.
func Permit(check *access.Checker, p *source.Proposal) error {
	for i := range p.Writes {
		w, right := &p.Writes[i], access.Write
		if w.After == nil {
			right = access.Take
		}
		if err := check.Key(right, w.Space, w.Key); err != nil {
			return err
		}
	}
	return nil
}
