package replica

import "time"

// A log in memory is kept for followers that fall behind under load. When the load is over it
// is dropped, for a snapshot that shares its memory with the state.
const (
	// A group rests if it applies less than idleBytes in idleInterval.
	idleInterval = 5 * time.Second
	idleBytes    = 64 << 10
	// minIdleTrimBytes is the least log that is worth dropping. A resting group takes five minutes to
	// write as much, so a replica that is being sent a snapshot has to begin anew once at most.
	minIdleTrimBytes = 4 << 20
	// idleTrailingEntries stay behind the snapshot of a resting group.
	idleTrailingEntries = 4
)

// idleTrimmer notices when a log in memory has ceased to grow. It belongs to the group's goroutine.
type idleTrimmer struct {
	due       <-chan time.Time // nil if the log is on disk
	ring      *Ring
	lastBytes int64  // bytes in the ring at the last look
	snapshot  uint64 // what the newest snapshot covered then
	trimmedAt int64  // bytes in the ring when it was shed last
}

func newIdleTrimmer(ring *Ring) *idleTrimmer {
	if ring == nil {
		return &idleTrimmer{}
	}
	return &idleTrimmer{due: time.Tick(idleInterval), ring: ring}
}

// shouldTrim looks at the log, and reports whether it is to be dropped now.
func (r *idleTrimmer) shouldTrim(snapshot uint64) bool {
	has := r.ring.Bytes()
	idle := snapshot == r.snapshot && has-r.lastBytes < idleBytes
	r.lastBytes, r.snapshot, r.trimmedAt = has, snapshot, min(r.trimmedAt, has)
	if !idle || has-r.trimmedAt < minIdleTrimBytes {
		return false
	}
	r.trimmedAt = has // the entries that stay may be large
	return true
}
