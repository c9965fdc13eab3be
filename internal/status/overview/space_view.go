package overview

// SpaceView is a member's view of one replicated or eventual space.
type SpaceView struct {
	Space  string `json:"space"`
	Mode   string `json:"mode"`
	Loaded bool   `json:"loaded"`
	// Entries and Bytes count what is committed. Bytes is what MaxSize bounds.
	Entries int64 `json:"entries"`
	Bytes   int64 `json:"bytes"`
	MaxSize int64 `json:"max_size"`
	// AgeSeconds bounds how old a write can be that the view lacks; -1 if that was never confirmed.
	AgeSeconds float64 `json:"age_seconds"`
	// Clients is the number of clients that get their view from this member.
	Clients  int       `json:"clients"`
	Eventual *Eventual `json:"eventual,omitempty"`
}

// Eventual is what a member knows of the writes to an eventual space.
type Eventual struct {
	// Pending counts the writes that this member holds and has not seen committed. PendingSeconds is
	// how long it has held the oldest.
	Pending        int     `json:"pending"`
	PendingBytes   int64   `json:"pending_bytes"`
	PendingSeconds float64 `json:"pending_seconds"`
	// ClockAhead says that writes of another instance are held back, because its clock is ahead.
	ClockAhead bool `json:"clock_ahead"`

	// Collisions counts the entries that this member's commits have added to the journal since it
	// started, and Dropped the old ones that made room for them. Add them up over the members.
	Collisions int64 `json:"collisions"`
	Dropped    int64 `json:"dropped"`
	// Dropping says that Dropped has grown in the last five minutes.
	Dropping bool `json:"dropping"`
	// CollisionRate is Collisions per second, over the last seconds.
	CollisionRate float64 `json:"collision_rate"`
	// PredictedRate is the collisions per second to be expected in the whole space, from the writes
	// that this member saw in the same time and their mean delay, DelaySeconds.
	PredictedRate float64 `json:"predicted_rate"`
	DelaySeconds  float64 `json:"delay_seconds"`
}
