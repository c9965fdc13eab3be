package producer

import (
	"bytes"
	"context"

	"github.com/spacegrid/spacegrid/datapump"
	"github.com/spacegrid/spacegrid/grid/space"
)

// TakesElements implements datapump.ElementSink. It returns true.
func (*Sink) TakesElements() bool { return true }

// WriteElements implements datapump.ElementResync. If the broker cannot take an element, the snapshot starts again, and
// the entry of its structure becomes a dead letter that stands for all elements.
func (r *resync) WriteElements(ctx context.Context, def *space.Definition, changes []space.Change) error {
	if err := r.acquire(ctx); err != nil {
		return err
	}
	defer r.sink.unlock()
	var messages []Message
	for _, c := range changes {
		if r.sink.rejected[datapump.LetterID{Partition: r.plan.id, Seq: c.Seq}] != nil {
			continue
		}
		c.Key = bytes.Clone(c.Key)
		var err error
		if messages, err = r.plan.encode(messages, def, &c); err != nil {
			return r.startAgain(err)
		}
	}
	return r.send(messages)
}
