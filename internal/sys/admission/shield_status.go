package admission

// ShieldStatus describes a [Shield] at one moment.
type ShieldStatus struct {
	// Limit is how many calls it passes on at a time. Running may be higher, since a program's calls are not always limited.
	Limit, Running, Waiting int64
	// Refused counts the calls that have failed with [ErrThrottled].
	Refused uint64
}

// Status returns the state of a shield that is not nil.
func (s *Shield) Status() ShieldStatus {
	s.mu.Lock()
	defer s.mu.Unlock()
	return ShieldStatus{Limit: s.limit.limit, Running: s.running(), Waiting: s.waiting, Refused: s.refused.Load()}
}
