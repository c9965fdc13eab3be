package jobstate

import (
	"time"

	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
)

// deathField is the field that a notice has in addition to those of its dead job.
const deathField = "_death"

// NoticeQueue returns the name of the queue that has a notice for each death of a job in another queue.
func NoticeQueue(queue string) string { return queue + "-ondead" }

// Death is what a notice says of its job, besides the value.
type Death struct {
	Key     []byte // in its queue
	Failure Failure
}

// DeathOf returns the death of a job that has the given value in the dead-letter space. limit is the attempts of its queue.
// now stands for the times that nobody has recorded.
func DeathOf(key, value []byte, limit int, now time.Time) Death {
	f := *ExplainDead(value, max(limit, 1))
	if f.Last.IsZero() {
		f.Last = now
	}
	if f.First.IsZero() {
		f.First = f.Last
	}
	f.Retried, f.Announced = false, false
	return Death{key, f}
}

// Announced reports whether the death of a job has got its notice.
func Announced(value []byte) bool {
	f := FailureOf(value)
	return f != nil && f.Announced
}

// Notice returns the value of the notice, given that of the dead job. The notice is a job with failures of its own, so
// the dead job's is nested.
func (d *Death) Notice(value []byte) ([]byte, error) {
	record, err := msgp.AppendValue(nil, map[string]any{"key": d.Key, FailureField: d.Failure.Fields()})
	if err != nil {
		return nil, err
	}
	return msgp.SetField(nil, Strip(value), deathField, record)
}

// ReadNotice reverses [Death.Notice], and reports whether the value is a notice.
func ReadNotice(notice []byte) (d Death, value []byte, ok bool) {
	record, _ := msgp.Field(notice, deathField)
	key, failure := field[[]byte](record, "key"), FailureOf(record)
	value, err := msgp.UnsetField(nil, notice, deathField)
	if err != nil || len(key) == 0 || failure == nil {
		return Death{}, nil, false
	}
	return Death{key, *failure}, value, true
}
