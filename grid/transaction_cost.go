package grid

import (
	"errors"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/internal/service/hosting"
	"github.com/spacegrid/spacegrid/internal/status/cost"
)

// txCost is what a run counts for the unit's function that it belongs to. Reads and writes need no counter, because the
// entries of the Tx tell them at the end.
type txCost struct {
	meter      *cost.Meter // nil outside a unit's function
	first      int         // entries that the Tx had before the run, such as the deduplication record
	partitions int         // searched so far
	// searched says that the run has searched, and sampled that its searches are examined for missing indexes.
	searched, sampled bool
}

// beginCost makes the run count for a task.
func (tx *Tx) beginCost(task *hosting.Task) {
	tx.cost = txCost{meter: &task.Cost, first: len(tx.order)}
}

// examineSearch looks for a missing index. It precedes the search, which may fail for the lack of one.
func (tx *Tx) examineSearch(q *txQuery, orderBy string) {
	c := &tx.cost
	if c.meter != nil && !c.searched {
		c.searched, c.sampled = true, c.meter.Samples()
	}
	if c.sampled {
		c.meter.Examine(q.def, q.template, q.condition, orderBy)
	}
}

// countRun counts a run that has returned err, unless it was cut short.
func (tx *Tx) countRun(took time.Duration, err error) {
	if tx.broken != nil || tx.conflict != nil {
		return
	}
	run := cost.Run{Time: took, Partitions: tx.cost.partitions}
	for _, x := range tx.order[tx.cost.first:] {
		if x.looked {
			run.Reads++
		}
		if err == nil && (x.written || x.acks()) {
			run.Writes++
		}
	}
	tx.cost.meter.CountRun(run)
	tx.sampleSpan()
}

// countAttempt counts a run that this process is to commit, unless the call must begin again on another route.
func (tx *Tx) countAttempt() {
	if tx.broken == nil || !errors.Is(tx.broken, rpc.ErrOtherGroup) {
		tx.cost.meter.CountAttempt()
	}
}

// countRetry counts a run of Transact that is repeated after err. It was a conflict unless the grid was unavailable.
func (tx *Tx) countRetry(err error) {
	if tx.conflict != nil || !errors.Is(err, ErrUnavailable) {
		tx.cost.meter.CountConflict()
	}
}

// runCounted runs the function of Transact and the checks of constraints. In a job, a service or a route, it counts them.
func (tx *Tx) runCounted(f func(*Tx) error) error {
	task := hosting.TaskOf(tx.ctx)
	if task == nil {
		return tx.thenCheck(f(tx))
	}
	tx.beginCost(task)
	begun := time.Now()
	err := tx.thenCheck(f(tx))
	tx.countRun(time.Since(begun), err)
	tx.countAttempt()
	return err
}
