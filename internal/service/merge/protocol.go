// Package merge turns the changelogs of all partitions into one stream of whole transactions in commit order.
//
// The sink's host, the leader of group 1, works in rounds. It draws a stamp, and then asks the leader of each group for
// an [Offer] of every partition. A [Merger] buffers the offers, and releases the commits below the least resolved
// stamp. Whatever depends on a commit that is still missing has a higher stamp, so it is not released either.
//
// The package is pure. docs/internals/ordering.md has the whole protocol.
package merge

import (
	"context"
	"encoding/json"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/order"
)

// Leaders is a member's access to the leaders of all groups.
type Leaders interface {
	// Hosting reports whether this member merges the changelogs, and whether other members may lead some of them.
	// It does not block.
	Hosting() (hosts, remote bool)
	// Partitions returns how many the grid has.
	Partitions() int
	// Collect runs one round. It fails if a group has no leader, or if this member has stopped hosting.
	Collect(ctx context.Context, q *Request) (*Reply, error)
}

// Request is what the host sends to the leaders.
type Request struct {
	Sink space.SinkID `json:"sink"`
	// Cursors has one element for each partition, by its number.
	Cursors []Cursor `json:"cursors"`
}

// Standing is how far a sink has come in a partition.
type Standing struct {
	History   space.History `json:"history"`
	Watermark space.Seq     `json:"watermark"`
	// Letters and Parked count the dead letters that are at fault, and those that wait.
	Letters uint64 `json:"letters,omitempty"`
	Parked  uint64 `json:"parked,omitempty"`
}

// Cursor tells a leader how far the sink has come in a partition, and which changes the host wants next.
type Cursor struct {
	Standing
	// Passed counts the sink's changes that the watermark has passed since the last request.
	Passed uint64    `json:"passed,omitempty"`
	After  space.Seq `json:"after"`
	Room   int       `json:"room,omitempty"` // bytes, which one change may exceed
	// Refence asks the leader to fence the sink again, and Resync to replace the partition there.
	Refence bool `json:"refence,omitempty"`
	Resync  bool `json:"resync,omitempty"`
}

// End is the state of a partition at one position of its group's log.
type End struct {
	Partition space.PartitionID
	Last      space.Seq
	// Prepared is the stamp of the oldest prepared transaction, or zero.
	Prepared order.Stamp
	// Zero is the time of day at 0 on the partition's clock, in nanoseconds since 1970.
	Zero int64
}

// Offer is the changes of a partition that follow a cursor.
type Offer struct {
	Partition space.PartitionID `json:"partition"`
	Epoch     space.Epoch       `json:"epoch"`
	// Through is the last change that was read, and Clock its time.
	Through space.Seq  `json:"through"`
	Clock   space.Time `json:"clock"`
	// Complete says that Through is the End of the partition, and Prepared is that End's.
	Complete bool        `json:"complete,omitempty"`
	Prepared order.Stamp `json:"prepared,omitzero"`
	// Resolved is the highest resolved stamp among the changes that were read.
	Resolved order.Stamp `json:"resolved,omitzero"`
	// Changes all have a mark. One of space 0 only stands for a transaction whose change the sink does not get. More is
	// the distance in seqs to the last offered change of the command.
	Changes Changes `json:"changes,omitempty"`
}

// Reply is the result of a round. A partition is missing if its leader is not ready to feed the sink.
type Reply struct {
	// Stamp was drawn before any End was read.
	Stamp  order.Stamp
	Offers []Offer
}

// Changes travel in their binary form.
type Changes []space.Change

// MarshalJSON implements json.Marshaler.
func (c Changes) MarshalJSON() ([]byte, error) {
	var b []byte
	for i := range c {
		b = c[i].Append(b)
	}
	return json.Marshal(b)
}

// UnmarshalJSON implements json.Unmarshaler.
func (c *Changes) UnmarshalJSON(text []byte) error {
	var b []byte
	err := json.Unmarshal(text, &b)
	for *c = nil; err == nil && len(b) > 0; {
		var change space.Change
		change, b, err = space.DecodeChange(b)
		*c = append(*c, change)
	}
	return err
}
