package source

import (
	"context"

	"github.com/spacegrid/spacegrid/grid/space"
)

// Judge is a reader's sink that writes transactions before the grid commits them, so that the database decides.
type Judge interface {
	// Judge calls fn in one transaction of the database, during which the sink writes no batch. It commits that unless fn
	// fails. When the grid later delivers a transaction that was kept, the sink skips it.
	Judge(ctx context.Context, fn func(JudgeSession) error) error
}

// JudgeSession is that transaction. After an error it must not be used.
type JudgeSession interface {
	// Try writes a proposal after those that were kept. It returns nil if the database accepts it, and then Keep or Undo
	// must follow. Otherwise nothing of it remains.
	Try(p *Proposal) (*Objection, error)
	Keep() error
	Undo() error
}

// Proposal is the writes to one reader's tables of a transaction that has not committed.
type Proposal struct {
	// Token is random. One of the committed changes has it in its note.
	Token  []byte          `json:"token"`
	Writes []ProposedWrite `json:"writes"`
}

// ProposedWrite is the net effect of a transaction on one entry.
type ProposedWrite struct {
	Partition space.PartitionID `json:"partition"`
	Space     space.ID          `json:"space"`
	Key       []byte            `json:"key"`
	// Before and After are its fields. Each is nil if there is no entry. Version is that of Before.
	Before  []byte    `json:"before,omitempty"`
	After   []byte    `json:"after,omitempty"`
	Version space.Seq `json:"version,omitempty"`
	// Place is an encoded order.Place.
	Place []byte `json:"place"`
}

// ObjectionKind says what follows from an Objection.
type ObjectionKind string

// The kinds of objections.
const (
	// Refused means that a constraint, a type, a trigger or a policy refuses the writes.
	Refused ObjectionKind = "refused"
	// Outdated means that an entry has yet to get what SQL has done to its row. The transaction runs again.
	Outdated ObjectionKind = "outdated"
	// Undecided means that the database cannot decide now.
	Undecided ObjectionKind = "undecided"
	// Locked means that another session of the database is in the way. The transaction runs again after a pause.
	Locked ObjectionKind = "locked"
	// NotFirst means that the proposal must be tried in a transaction of the database that has not written yet.
	NotFirst ObjectionKind = "not-first"
)

// Objection says why a proposal was not written.
type Objection struct {
	Kind ObjectionKind `json:"kind"`
	// Reason quotes no values of other rows, since the caller may have no right to them.
	Reason string `json:"reason"`
	// Constraint is set if Kind is Refused. Its Space and Name are empty if the database has not told them.
	Constraint Violation `json:"constraint,omitzero"`
}

// Violation is a space.ConstraintError as it travels.
type Violation struct {
	Space string               `json:"space,omitempty"`
	Name  string               `json:"name,omitempty"`
	Kind  space.ConstraintKind `json:"kind"`
}
