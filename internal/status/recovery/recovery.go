package recovery

import "errors"

// Do is the verb of a Request, among those of a member's Operate.
const Do = "recover"

// ErrRestart is the reason why a member stops during a recovery. Its next start continues the recovery.
var ErrRestart = errors.New("cluster: this member stops for a recovery (start it again: it sets its logs aside and cold starts from its store)")

// ErrIncarnation stops a member without data that learns that its incarnation is lower than a previous one.
var ErrIncarnation = errors.New("cluster: the clock of this host was set back, and the others know a later incarnation of this member (start it again: it takes a greater one)")

// Request asks a member that still has its data to recover the cluster.
type Request struct {
	Do string `json:"do"`
	// AcceptLoss starts the recovery. Without it, the member only returns the Plan.
	AcceptLoss bool `json:"accept_loss"`
}

// Plan says what a recovery starts from, and what it loses. Its fields are for scripts too.
type Plan struct {
	Survivors []string `json:"survivors"` // members whose stores have data
	Emptied   []string `json:"emptied"`   // voters that have lost their logs
	// EmptyPartitions are in no store, and start empty.
	EmptyPartitions []int `json:"empty_partitions"`
	Partitions      int   `json:"partitions"`
	Started         bool  `json:"started"`
}
