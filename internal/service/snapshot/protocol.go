package snapshot

import (
	"context"
	"errors"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
)

var (
	// ErrLost means that a snapshot cannot be read any more. Take another.
	ErrLost = errors.New("grid: the snapshot was lost")
	// ErrLevel is returned while some member may not know snapshots.
	ErrLevel error = &space.Error{
		Code: space.CodeInvalid, Detail: "a snapshot of all partitions needs level 9", Hint: "upgrade all members, then run spacegrid upgrade finish",
	}
	errTooMany = &space.Error{Code: space.CodeFull, Hint: "too many snapshots are open; retry when other readers have finished"}
)

// Cluster is how clients and the coordinator reach the members.
type Cluster interface {
	Level() space.Level
	// Table returns the group of each partition, as far as it is known.
	Table() []uint32
	PartitionOf(id space.ID, key []byte) space.PartitionID
	// AskLeader sends a request to the leader of q.Group, and retries until ctx ends.
	AskLeader(ctx context.Context, q *Request) (*Reply, error)
	// AskMember sends a request to a member. If that cannot be reached, the reply says Lost.
	AskMember(ctx context.Context, member string, q *Request) (*Reply, error)
}

// Op is the kind of a request. The numbers are part of the protocol.
type Op uint8

// The requests. Each comment names the fields of the Request, and then those of the Reply.
const (
	OpTake     Op = 1 // to the leader of group 1. Spaces; Ticket and Holders
	OpRenew    Op = 2 // Ticket
	OpRelease  Op = 3 // Tickets
	OpDescribe Op = 4 // Ticket, Partitions and the Spaces whose definitions are wanted; Parts
	OpGet      Op = 5 // Ticket and Keys; Found, for at least one leading key
	OpScan     Op = 6 // Ticket, Partitions, From and Query; Entries or Partial, Done and Next
	OpProbe    Op = 7 // to a leader. Group; Member, Partitions and Quiet

	// Only members may send these.

	OpPause  Op = 8  // Cut, Group, Spaces and Wait; Partitions, Prepared and Committed
	OpResume Op = 9  // Cut, Group, Tickets and Committed
	OpAbort  Op = 10 // Cut: resume and discard it in all groups

	OpElements Op = 11 // for users too, from space.LevelStructures on: see elements.go
	OpClaims   Op = 12 // for users too, from space.LevelSharedCalls on: see claims.go
)

// Request is a request about a snapshot.
type Request struct {
	Op     Op
	Ticket uint64
	Group  uint32
	Spaces []space.ID // OpTake, OpPause: empty means all

	Keys       []Key
	Partitions []space.PartitionID
	From       Cursor // in the first partition
	Query

	Cut       uint64
	Wait      time.Duration // after which the pause ends by itself
	Tickets   []uint64
	Committed []space.TxnID
}

// Key names an entry.
type Key struct {
	Space space.ID
	Key   []byte
}

// Query selects entries of a space.
type Query struct {
	Space               space.ID
	Template, Predicate []byte
	Limit               int    // entries; 0 means all
	Archive             bool   // include archived entries
	Hidden              bool   // include claimed and expired entries
	Spec                []byte // an encoded aggregate.Spec: aggregate the entries instead of returning them
}

// Cursor is a position in the scan of one partition: first its entries in memory by order, then its
// archived entries by key. No page has entries of both kinds. The zero Cursor is the start.
type Cursor struct {
	Order   uint64 // the lowest order to return
	Archive bool
	Behind  []byte // the last key examined
}

// After returns the position after an entry of the page that began at c.
func (c Cursor) After(e *space.Entry) Cursor {
	if c.Archive {
		return Cursor{Archive: true, Behind: e.Key}
	}
	return Cursor{Order: e.Order + 1}
}

// Reply is the answer to a Request.
type Reply struct {
	Lost string // why the snapshot cannot be read or made; if set, nothing else is

	Ticket  uint64
	Holders []Holder
	Parts   []Part
	Found   []space.Entry // version 0: no entry

	Entries []space.Entry
	Partial []byte // an encoded aggregate.Partial
	Done    int    // partitions that are complete
	Next    Cursor // in the partition after those

	Member string
	Quiet  time.Duration // see Observation

	Partitions          []space.PartitionID
	Prepared, Committed []space.TxnID
}

// Holder is a member and the partitions of a snapshot that it keeps.
type Holder struct {
	Member     string
	Partitions []space.PartitionID
}

// Part describes one partition of a snapshot.
type Part struct {
	space.SnapshotInfo
	Definitions [][]byte // encoded
}
