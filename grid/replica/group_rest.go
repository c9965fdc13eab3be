package replica

import "time"

// A log in memory is kept for followers that fall behind under load. When the load is over it
// is dropped, for a snapshot that shares its memory with the state.
const (
	// A group rests if it applies less than restBytes in restTime.
	restTime  = 5 * time.Second
	restBytes = 64 << 10
	// shedBytes is the least log that is worth dropping. A resting group takes five minutes to
	// write as much, so a replica that is being sent a snapshot has to begin anew once at most.
	shedBytes = 4 << 20
	// restingEntries stay behind the snapshot of a resting group.
	restingEntries = 4
)

// rest notices when a log in memory has ceased to grow. It belongs to the group's goroutine.
type rest struct {
	due      <-chan time.Time // nil if the log is on disk
	ring     *Ring
	had      int64  // bytes in the ring at the last look
	snapshot uint64 // what the newest snapshot covered then
	shed     int64  // bytes in the ring when it was shed last
}

func newRest(ring *Ring) *rest {
	if ring == nil {
		return &rest{}
	}
	return &rest{due: time.Tick(restTime), ring: ring}
}

// sheds looks at the log, and reports whether it is to be dropped now.
func (r *rest) sheds(snapshot uint64) bool {
	has := r.ring.Bytes()
	rests := snapshot == r.snapshot && has-r.had < restBytes
	r.had, r.snapshot, r.shed = has, snapshot, min(r.shed, has)
	if !rests || has-r.shed < shedBytes {
		return false
	}
	r.shed = has // the entries that stay may be large
	return true
}
