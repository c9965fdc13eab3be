package history

import "time"

// State says where the writes of an entry or a request are.
type State string

// The states.
const (
	Stored     State = "stored"      // the table agrees with the grid
	Waiting    State = "waiting"     // for the sink
	DeadLetter State = "dead-letter" // refused by a table of the grid
	Rejected   State = "rejected"    // by a shared table, and undone
	Differs    State = "differs"     // the sink has passed it, and the table does not agree
	Absent     State = "absent"      // neither side has the entry
	InGrid     State = "in-grid"     // the space has no table
	Unknown    State = "unknown"
)

// Story is what is known of an entry or a request.
type Story struct {
	// State is that of the last transaction, and Why a sentence about it.
	State State  `json:"state"`
	Why   string `json:"why"`
	// Events are in the order of time, as the clocks of the leaders and the database have it.
	Events []Event `json:"events"`
	// Jobs are the related jobs and timers that exist now.
	Jobs []Job `json:"jobs"`
	// Ends has a sentence for each place at which a source ends, or has not answered.
	Ends []string `json:"ends"`
}

// Event is one line of a story.
type Event struct {
	At time.Time `json:"at,omitzero"`
	// What is a few words, such as "called", "updated" or "timer set".
	What string `json:"what"`
	// Space and Key are empty for a call. A key that is no text is in hexadecimal, after \x.
	Space  string `json:"space,omitempty"`
	Key    string `json:"key,omitempty"`
	Detail string `json:"detail,omitempty"`
}

// Job is a job or a timer.
type Job struct {
	Queue string `json:"queue"`
	Key   string `json:"key"`
	// State is that of package jobs.
	State  string `json:"state"`
	Detail string `json:"detail,omitempty"`
	// SameKey says that it only has the entry's key. No known transaction connects the two.
	SameKey bool `json:"same_key,omitempty"`
}
