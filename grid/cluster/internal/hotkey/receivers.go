package hotkey

import "github.com/spacegrid/spacegrid/internal/service/pubsub"

// receiverCount is the number of a channel's receivers, as of a moment after the given number of calls had arrived.
type receiverCount struct {
	count    int
	arrivals uint64
}

// Receivers returns the number of subscribers that a message would reach. Counting them takes a round trip to all
// members, which would stall the queue for each call. So the calls of a batch share a count that began after they arrived.
func (v *View) Receivers(to pubsub.Topic) (int, error) {
	if v.overlay == nil {
		return v.Bus().Receivers(v.ctx, to)
	}
	if known, ok := v.overlay.receivers[to]; ok && v.q.number <= known.arrivals {
		return known.count, nil
	}
	arrivals := v.sc.arrivals.Load()
	count, err := v.Bus().Receivers(v.ctx, to)
	if err != nil {
		return 0, err
	}
	if v.overlay.receivers == nil {
		v.overlay.receivers = map[pubsub.Topic]receiverCount{}
	}
	v.overlay.receivers[to] = receiverCount{count, arrivals}
	return count, nil
}
