package transfer

import (
	"context"
	"errors"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/admin/jobs"
)

// lineDue is the time at which a waiting job is due:
//
//	{"$key":"m-3","$value":{"id":"m-3"},"$due":"2030-01-01T08:00:00Z"}
const lineDue = "$due"

// hiddenJobs is the part of an export that covers claimed and delayed entries, which reads do not find.
type hiddenJobs struct {
	queue            *jobs.Queue // nil if they cannot be listed
	waiting, running int         // that have been written
	// unknown is why some of them, or their due times, are missing.
	unknown error
}

// openJobs prepares the export of hidden entries, in a space that can have any.
func (x *exporter) openJobs(ctx context.Context) {
	if x.def.Mode == space.Eventual || x.def.Source.ReadOnly {
		return
	}
	var err error
	if x.jobs.queue, err = jobs.Open(ctx, x.g, x.def.Name); x.def.MaxAttempts > 0 || jobs.Supported(x.g) {
		x.jobs.unknown = err
	}
}

// withoutJobs returns err, unless it says that the user may not list jobs. The export then goes on without that.
func (x *exporter) withoutJobs(err error) error {
	if !errors.Is(err, grid.ErrDenied) {
		return err
	}
	x.jobs.queue, x.jobs.unknown = nil, err
	return nil
}

// claimed writes entries that a snapshot has shown as claimed.
func (x *exporter) claimed(ctx context.Context, hidden []jobs.Hidden) (err error) {
	if x.jobs.queue != nil {
		err = x.withoutJobs(x.jobs.queue.AddDueTimes(ctx, hidden))
	}
	for i := 0; i < len(hidden) && err == nil; i++ {
		err = x.job(&hidden[i])
	}
	return err
}

// listed writes the entries that are hidden now, except those under the keys in done, and adds them to it.
func (x *exporter) listed(ctx context.Context, done map[string]bool) error {
	if x.jobs.queue == nil {
		return nil
	}
	return x.withoutJobs(x.jobs.queue.EachHidden(ctx, func(job *jobs.Hidden) error {
		if done[string(job.Key)] {
			return nil
		}
		done[string(job.Key)] = true
		return x.job(job)
	}))
}

func (x *exporter) job(job *jobs.Hidden) error {
	e := &grid.Entry{Key: job.Key, Kind: job.Kind, Value: job.Value}
	if job.Due.IsZero() {
		x.jobs.running++
		return x.entry(e)
	}
	if x.jobs.waiting++; x.values {
		return x.entry(e)
	}
	line, err := appendLine(nil, "", e)
	if err != nil {
		return err
	}
	line = job.Due.UTC().AppendFormat(append(line[:len(line)-1], `,"`+lineDue+`":"`...), time.RFC3339Nano)
	return x.line(append(line, `"}`...))
}

// tellOfJobs says what the export has made of hidden entries.
func (x *exporter) tellOfJobs() {
	switch {
	case x.jobs.waiting > 0 && x.values:
		x.progress.Notef("warning: --values leaves out the due times of waiting jobs: %d", x.jobs.waiting)
	case x.jobs.waiting > 0:
		x.progress.Notef("waiting jobs, exported with their due times: %d", x.jobs.waiting)
	}
	if x.jobs.running > 0 {
		x.progress.Notef("claimed entries, exported as ready ones: %d", x.jobs.running)
	}
	if x.jobs.unknown != nil {
		x.progress.Notef("warning: claimed entries and waiting jobs may be missing, or lack their due times: %v", x.jobs.unknown)
	}
}
