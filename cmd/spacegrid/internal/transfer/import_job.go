package transfer

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/table"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/admin/engine"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/entry/jobstate"
)

func parseDue(text []byte) (due time.Time, err error) {
	if json.Unmarshal(text, &due) != nil || due.IsZero() {
		return due, fmt.Errorf("%s: %.40s is no time such as \"2030-01-01T08:00:00Z\"", lineDue, text)
	}
	return due, nil
}

// withDue returns the value of a row. That of a job which is due later than the longest delay records the time, as
// jobs reschedule does.
func (l *entryLine) withDue(def *space.Definition) ([]byte, error) {
	switch left := time.Until(l.due); {
	case left > 0 && def.Mode == space.Eventual:
		return nil, fmt.Errorf("%s: space %q is eventual, so its entries cannot wait", lineDue, def.Name)
	case left <= space.MaxClaimLease:
		return l.value, nil
	case l.kind != grid.Fields:
		return nil, errors.New(lineDue + ": an entry of bytes can wait for an hour at most")
	}
	return msgp.SetField(nil, l.value, jobstate.DueField, msgp.AppendTime(nil, l.due))
}

// addRow adds the operations of a row to the batch. A waiting job replaces one that waits already, and is hidden in the
// command that writes it, so that no worker gets it early. Below space.LevelJobs a claim does that, which delayJobs
// turns into a delay.
func (im *importer) addRow(r *importedRow) {
	b, level := im.ops, engine.Router(im.g).State().Level
	if !r.due.IsZero() && level >= space.LevelStructures && im.def.Mode != space.Eventual {
		b.Do(space.Op{Code: space.OpWake, Space: im.def.ID, Key: r.key})
	}
	r.at = r.add(b, im.def.ID)
	hide := space.Op{Code: space.OpDelay, Space: im.def.ID, Key: r.key, Lease: min(time.Until(r.due), space.MaxClaimLease)}
	if level < space.LevelJobs {
		hide.Code = space.OpClaim
	}
	if hide.Lease > 0 {
		r.hiddenAt = b.Do(hide)
	}
}

// delayJobs completes the waiting jobs of a batch that has run, and returns the error of the first that was written
// but does not wait.
func (im *importer) delayJobs(ctx context.Context) (failed error) {
	nacks := im.g.NewBatch()
	var claimed []*importedRow
	check := func(r *importedRow, err error) {
		if err != nil && failed == nil {
			failed = &table.RowError{Row: r.row, Err: fmt.Errorf("the job is written, but may run before it is due: %w", err)}
		}
	}
	for i := range im.batch {
		r := &im.batch[i]
		if _, err := im.ops.Result(r.at); err != nil || r.hiddenAt == 0 {
			continue
		}
		result, err := im.ops.Result(r.hiddenAt)
		if check(r, err); len(result.Entries) > 0 {
			delay := min(max(time.Until(r.due), 0), space.MaxClaimLease)
			nack := space.Op{Code: space.OpNack, Space: im.def.ID, Token: result.Entries[0].Token, Lease: delay, Flags: space.FlagUncounted}
			nacks.DoIn(im.def.PartitionOf(r.key, im.g.Partitions()), nack)
			claimed = append(claimed, r)
		}
	}
	if len(claimed) == 0 {
		return failed
	}
	if err := im.g.Run(ctx, nacks); err != nil {
		return err
	}
	for i, r := range claimed {
		if _, err := nacks.Result(i); !errors.Is(err, grid.ErrFenced) { // a claim lasts until its job is due
			check(r, err)
		}
	}
	return failed
}
