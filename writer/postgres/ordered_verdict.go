package postgres

import (
	"fmt"
	"slices"

	"github.com/spacegrid/spacegrid/datapump"
	"github.com/spacegrid/spacegrid/grid/space"
	reader "github.com/spacegrid/spacegrid/internal/connect/source"
	"github.com/spacegrid/spacegrid/internal/encoding/order"
)

// A transaction that jobs wait for has a note on one of its changes. A reader's sink records its verdict as in a transactional
// outbox: in the commit that writes the transaction, rejects it, or drops its dead letters. A watermark proves none of that,
// since it also passes dead letters and resyncs. In doubt there is no verdict, and the jobs wait for an operator.

// verdictStatement records verdicts for the reader's host, as rows of the table stage under the partition -2.
const verdictStatement = `INSERT INTO %s.stage (sink, partition, build, space, key, entry)
	SELECT %s, -2, 0, 0, x.* FROM unnest($1::bytea[], $2::bytea[]) x ON CONFLICT DO NOTHING`

// awaitedTransaction is a transaction that jobs wait for.
type awaitedTransaction struct {
	reader.Verdict
	// whole says that the sink has all its changes. The resync of a partition takes some away, and may refuse their entries.
	whole bool
	// rows are the entries that it leaves in the tables.
	rows []entryID
}

// awaitedIn returns the requests for a verdict among the changes of one transaction.
func awaitedIn(items []item) (all []awaitedTransaction) {
	for _, x := range items {
		if awaited, ok := order.NoteOf(x.change.Extra).Awaited(); ok {
			verdict := reader.Verdict{Awaited: awaited, Partition: x.partition, Seq: x.change.Seq}
			all = append(all, awaitedTransaction{Verdict: verdict, whole: len(items) >= awaited.Writes})
		}
	}
	return all
}

// awaitedSteps is stepsOf, and also returns the requests for a verdict. If there is one, every write must find its row.
func (o *orderedSession) awaitedSteps(items []item, refusals map[datapump.LetterID]string) (steps []step, awaited []awaitedTransaction) {
	if steps = o.stepsOf(items, refusals); o.w.cfg.Where == nil { // only a reader's sink has that
		return steps, nil
	}
	if awaited = awaitedIn(items); awaited == nil {
		return steps, nil
	}
	var rows []entryID
	for i := range steps {
		if steps[i].confirms = true; steps[i].change.Op != space.Removed {
			rows = append(rows, steps[i].id())
		}
	}
	for i := range awaited {
		awaited[i].rows = rows
	}
	return steps, awaited
}

// recordVerdicts follows the writing of transactions. Those that have become dead letters get theirs later.
func (o *orderedSession) recordVerdicts(txns []*transaction) error {
	var verdicts []reader.Verdict
	for _, t := range txns {
		for _, a := range t.awaited {
			if a.Stored = t.conflict == nil; !t.parked && (a.whole || !a.Stored) {
				verdicts = append(verdicts, a.Verdict)
			}
		}
	}
	return o.putVerdicts(verdicts)
}

// recordReleased follows the writing of a group of dead letters. That is their net effect, so the rows of a transaction that
// were deleted while it waited have never been in the tables. If that holds only for some, the operator decides.
func (o *orderedSession) recordReleased(g *heldGroup) error {
	var verdicts []reader.Verdict
	for _, a := range g.awaited {
		left := slices.DeleteFunc(slices.Clone(a.rows), func(id entryID) bool {
			steps := g.rows[id].steps
			return len(steps) == 0 || steps[len(steps)-1].deletes()
		})
		if a.Stored = len(left) == len(a.rows); a.whole && (a.Stored || len(left) == 0) {
			verdicts = append(verdicts, a.Verdict)
		}
	}
	return o.putVerdicts(verdicts)
}

// recordDropped precedes the removal of a transaction's dead letters by an operator.
func (o *orderedSession) recordDropped(letters []heldLetter) error {
	var verdicts []reader.Verdict
	_, awaited := o.awaitedSteps(itemsOf(letters), nil)
	for _, a := range awaited {
		verdicts = append(verdicts, a.Verdict)
	}
	return o.putVerdicts(verdicts)
}

func (o *orderedSession) putVerdicts(verdicts []reader.Verdict) error {
	if len(verdicts) == 0 {
		return nil
	}
	tokens, records := make([][]byte, len(verdicts)), make([][]byte, len(verdicts))
	for i := range verdicts {
		tokens[i], records[i] = verdicts[i].Token, verdicts[i].Encode()
	}
	if _, err := o.tx.Exec(o.ctx, fmt.Sprintf(verdictStatement, o.sql.schema, o.sql.sink), tokens, records); err != nil {
		return fmt.Errorf("postgres: record the verdicts that jobs wait for: %w", err)
	}
	return nil
}
