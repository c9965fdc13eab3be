package grid

import (
	"fmt"

	"github.com/spacegrid/spacegrid/internal/encoding/order"
	rejection "github.com/spacegrid/spacegrid/internal/entry/rejected"
	"github.com/spacegrid/spacegrid/internal/service/hosting"
)

// recordPending is sealJobs for a transaction whose tables are ordinary spaces. It does nothing unless a test has paused
// their sink. The transaction then commits a record of itself, from which package gridtest stores or rejects it.
func (tx *Tx) recordPending(g *Grid, rows, jobs []*txEntry) (err error) {
	standIns := g.host.StandIns()
	if !standIns.Paused.Load() {
		return nil
	}
	job := rejection.Job{Origin: tx.origin()}
	for _, x := range rows {
		if !x.looked {
			if err := tx.source.fetch(x, false); err != nil {
				return err
			}
		}
		w := rejection.Write{Space: x.def.Name, Key: x.entry.Key, Before: x.storedFields, After: x.left()}
		if w.Before == nil && x.stored {
			w.Before = x.checked
		}
		job.Writes = append(job.Writes, w)
	}
	var note order.Note
	if len(jobs) > 0 {
		if note, err = tx.holdJobs(g, jobs, standIns.UnitOf(rows[0].def.Name), len(rows)); err != nil {
			return err
		}
	}
	// Transactions that share a key end their last runs in the order of their commits, so the numbers are in that order too.
	number := standIns.Pending.Add(1)
	value, err := Marshal(&rejection.Pending{Number: number, Job: job.Encode(), Note: []byte(note)})
	if err != nil {
		return err
	}
	key := fmt.Appendf(nil, "%s%d", partitionTags(g.Partitions())[rows[0].partition], number)
	return tx.Write(hosting.PendingSpace, Entry{Key: key, Value: value, Kind: Fields})
}
