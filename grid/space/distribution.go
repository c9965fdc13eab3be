package space

import (
	"fmt"
	"time"
)

// Defaults of replicated and eventual spaces.
const (
	// DefaultMaxSize bounds a replicated or eventual space, because every member holds all of it.
	DefaultMaxSize = 256 << 20
	// DefaultOfflineFor is how long a member of a secured grid that is cut off keeps serving an
	// eventual space.
	DefaultOfflineFor = 15 * time.Minute
)

// Distribution says which processes hold the entries of a space, and how writes reach them.
// Whatever the distribution, raft commits the entries in partitions.
type Distribution uint8

// The distributions. The numbers are part of the format of a definition.
const (
	// Partitioned entries are held by the replicas of their partition.
	Partitioned Distribution = 0
	// Replicated entries are also held by every member, in a view of the whole space.
	Replicated Distribution = 1
	// Eventual entries are replicated, and can be written without a quorum: a write goes into the
	// local view, spreads by gossip, and is committed later.
	Eventual Distribution = 2
)

// String returns the word used in listings and in JSON.
func (m Distribution) String() string {
	switch m {
	case Partitioned:
		return "partitioned"
	case Replicated:
		return "replicated"
	case Eventual:
		return "eventual"
	}
	return fmt.Sprintf("mode(%d)", uint8(m))
}

// ParseDistribution reads the word that String writes.
func ParseDistribution(s string) (Distribution, error) {
	for _, m := range []Distribution{Partitioned, Replicated, Eventual} {
		if s == m.String() {
			return m, nil
		}
	}
	return 0, &Error{Code: CodeInvalid, Detail: fmt.Sprintf("unknown mode %q", s), Hint: "use partitioned, replicated or eventual"}
}

// SizeLimit returns MaxSize with its default applied, or 0 for a partitioned space.
func (d *Definition) SizeLimit() int64 {
	if d.Mode != Partitioned && d.MaxSize == 0 {
		return DefaultMaxSize
	}
	return d.MaxSize
}

// distributionProblem says which setting does not fit the mode of d, or returns "".
func (d *Definition) distributionProblem() string {
	switch {
	case d.Mode > Eventual:
		return fmt.Sprintf("unknown mode %d", d.Mode)
	case d.MaxSize < 0:
		return "a maximum size must not be negative"
	case d.Mode == Partitioned && d.MaxSize != 0:
		return "only a replicated or eventual space has a maximum size; a partitioned one can have a memory limit"
	case d.Mode != Partitioned && d.MemoryLimit != 0:
		return "a space of mode " + d.Mode.String() + " is held in memory whole, so it has no memory limit: give it a maximum size"
	case d.Mode != Eventual && (d.OfflineFor != 0 || d.Collisions != 0 || d.Origins != 0):
		return "only an eventual space is served offline and has collisions"
	case d.Mode == Eventual && (d.Group != "" || d.ClaimLease != 0 || d.MaxAttempts != 0 || d.DeadLetter != 0):
		return "entries of an eventual space cannot be taken or claimed, so it has no group, claim lease or dead letters"
	}
	return ""
}
