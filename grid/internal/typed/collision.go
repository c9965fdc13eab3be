package typed

import "time"

// Collision is an entry of the journal of an eventual space with values of type T. The journal of
// the space NAME is the ordinary space NAME-collisions. It keeps the newest 1,024 entries of each
// partition, up to 8 MiB. To merge by a rule of your own, claim its entries as jobs.
type Collision[T any] struct {
	ID  string    `grid:"id,key"`
	Key string    `grid:"key"` // in the eventual space
	At  time.Time `grid:"at"`  // when it was committed
	// Reason is one of:
	//   - "overwritten": Lost was the entry's value, and a later write that had not seen it has won.
	//   - "outdated": Lost arrived after a later write.
	//   - "removed": Lost arrived after the entry was deleted or had expired.
	//   - "unfit": Lost could not be applied; see Error.
	//   - "late": Lost was more than 24 hours old.
	Reason string `grid:"reason"`
	Error  string `grid:"error,omitempty"`
	// Instance names the process whose write arrived: the winner for "overwritten", otherwise the loser.
	Instance string `grid:"instance"`

	// Op is what lost: "write", "change", "delete" or "renew". Of a change, Lost has only the fields
	// that it would have set.
	Op     string    `grid:"op"`
	Lost   *T        `grid:"lost,omitempty"`
	LostAt time.Time `grid:"lost_at,omitempty"`
	// Kept is the entry afterwards, or nil if there is none.
	Kept   *T        `grid:"kept,omitempty"`
	KeptAt time.Time `grid:"kept_at,omitempty"`
}

func (Collision[T]) holdsEntries() {}
