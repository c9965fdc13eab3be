package hosting

import (
	"errors"
	"math"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/network/access"
	"github.com/spacegrid/spacegrid/internal/service/pubsub"
)

// KeepLease is the lease of a write in a port's transaction that keeps the lease of an entry which the
// transaction has read.
const KeepLease time.Duration = math.MinInt64

// The limits of a port's transaction. Its share in one partition must also fit into one command, where a key
// usually takes a check and a write.
const (
	MaxPortTxnKeys  = space.MaxCommitOps / 2
	MaxPortTxnBytes = 16 << 20
)

// The ways in which a leader declines a port's transaction, without effect.
var (
	ErrPortBusy  = errors.New("hosting: the leader cannot run the transaction now")
	ErrPortUnfit = errors.New("hosting: the transaction cannot run on a leader")
)

// PortTxn describes a transaction that a port runs for its client, such as a script.
type PortTxn struct {
	// Likely are keys of Space that it will probably read. They are fetched together,
	// and validated only if it does read them.
	Likely [][]byte
	Space  space.ID

	// Steps, if not 0, makes it a sequence of up to that many transactions that share one commit. Each attempt
	// calls the function once for each, with its number in Step, on the writes of those before it. The sequence
	// ends early if the commit is full, or before a later step that fails, whose writes are discarded.
	// An error of the first step is that of the whole. It needs space.LevelStructures.
	Steps, Step int
	// Included counts the steps that are part of the last attempt's commit. A step whose function has returned nil
	// can still fail, because its constraints are checked afterwards. So only this says which steps have taken effect.
	Included int

	// On a leader, Receivers counts the subscribers of a channel.
	Receivers func(to pubsub.Topic) (int, error)
	// There, the port's handler sets these for the commit: the user whose rights it needs, and the
	// labels of its writes. Either may be nil.
	Who     *access.Who
	Labeler Labeler
}

// PortCounts counts the transactions of the Redis port: scripts, MULTI, and commands that run as one.
type PortCounts struct {
	// Leader counts scripts that ran on a leader. The others ran in the port, in one partition or in several.
	Leader, Single, Across atomic.Uint64
}

// Count counts a transaction that ran in the port.
func (c *PortCounts) Count(across bool) {
	if across {
		c.Across.Add(1)
	} else {
		c.Single.Add(1)
	}
}

// PortCounts returns the counters of the handle's Redis port.
func (h *Host) PortCounts() *PortCounts { return &h.portCounts }
