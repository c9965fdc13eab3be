package backups

import (
	"context"
	"time"

	"github.com/spacegrid/spacegrid/internal/backup/repo"
)

// A host looks for the objects of its catalog, so that it never reports a time as restorable whose objects someone has
// deleted: for those of the newest snapshot every spotCheckEvery, and for all every auditEvery.
const (
	spotCheckEvery = 10 * time.Second
	auditEvery     = time.Hour
)

// startAudit starts the job that looks for missing objects, and for forks that no site needs any more, if it is due.
func (a *attempt) startAudit(ctx context.Context) {
	if time.Since(a.spotChecked) < spotCheckEvery {
		return
	}
	catalog, whole, done := a.writer.Catalog(), time.Since(a.audited) >= auditEvery, make(chan jobResult, 1)
	if a.job, a.spotChecked = done, time.Now(); whole {
		a.audited = a.spotChecked
	}
	tails := a.writer.HeldTails()
	a.running.Go(func() {
		result := jobResult{audit: true}
		if whole {
			_, result.missing, result.err = a.repository.Audit(ctx, catalog)
		} else {
			result.missing, result.err = a.repository.SpotCheck(ctx, catalog)
		}
		if result.err == nil {
			result.released, result.err = a.repository.ReleasedTails(ctx, tails)
		}
		done <- result
	})
}

// repair takes out of the catalog what cannot be restored any more. If that leaves no snapshot, one is due.
func (a *attempt) repair(ctx context.Context) error {
	intact, missing, err := a.repository.Audit(ctx, a.writer.Catalog())
	if err == nil && missing != "" {
		a.noteLoss(intact, missing)
	}
	return err
}

func (a *attempt) noteLoss(intact repo.Catalog, missing string) {
	a.log.Error("objects of a backup have disappeared, and the times that need them cannot be restored", "first", missing, "in", a.repository.Place)
	a.writer.Repair(intact, repo.Loss{At: a.Wall().UTC(), Object: missing})
	a.update(func(p *progress) { p.spans, p.loss = intact, a.writer.Loss() })
}
