package replica

import "time"

// An in-memory log is kept for followers that fall behind under load. Once the group is idle, the
// log is truncated by a snapshot that shares its memory with the state.
const (
	// A group is idle if its log grows by less than idleBytes in idleInterval.
	idleInterval = 5 * time.Second
	idleBytes    = 64 << 10
	// minIdleTrimBytes is the smallest log that is worth truncating. An idle group needs five
	// minutes to write that much, so a snapshot transfer to a replica has to restart at most once.
	minIdleTrimBytes = 4 << 20
	// idleTrailingEntries is the number of entries kept after the snapshot of an idle group.
	idleTrailingEntries = 4
)

// idleTrimmer detects that an in-memory log has stopped growing. The run loop owns it.
type idleTrimmer struct {
	due       <-chan time.Time // nil if the log is on disk
	ring      *Ring
	lastBytes int64  // ring size at the last check
	snapshot  uint64 // index of the newest snapshot at the last check
	trimmedAt int64  // ring size at the last trim
}

func newIdleTrimmer(ring *Ring) *idleTrimmer {
	if ring == nil {
		return &idleTrimmer{}
	}
	return &idleTrimmer{due: time.Tick(idleInterval), ring: ring}
}

// shouldTrim samples the log's size and reports whether to truncate the log now.
func (r *idleTrimmer) shouldTrim(snapshot uint64) bool {
	has := r.ring.Bytes()
	idle := snapshot == r.snapshot && has-r.lastBytes < idleBytes
	r.lastBytes, r.snapshot, r.trimmedAt = has, snapshot, min(r.trimmedAt, has)
	if !idle || has-r.trimmedAt < minIdleTrimBytes {
		return false
	}
	r.trimmedAt = has // the trailing entries may be large
	return true
}
