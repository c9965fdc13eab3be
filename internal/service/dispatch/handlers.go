package dispatch

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/internal/entry/schema"
	"github.com/spacegrid/spacegrid/internal/network/access"
	"github.com/spacegrid/spacegrid/internal/service/catalog"
)

const (
	// describeTimeout is how long a member waits for its workers to describe their handlers. It leaves the member time
	// to answer within gatherTimeout.
	describeTimeout = gatherTimeout * 3 / 4
	// adviceTimeout is how much the search for the nearest name may delay the error of a call.
	adviceTimeout = 2 * time.Second
	// maxAdvising limits those searches in a process, because each asks all members. Further errors have no advice.
	maxAdvising = 8
)

// Handlers describes the handlers of the running units. It is collected on request, so it needs no state and no
// replication, and follows every update.
type Handlers struct {
	Units catalog.Catalog `json:"units"`
	// Missing names the members and workers that have not described theirs: they are away, or run an older release.
	Missing []string `json:"missing,omitempty"`
}

// handlersReport is the part of one process. What members run goes before what workers do.
type handlersReport struct {
	Own     catalog.Catalog `json:"own"`
	Workers Handlers        `json:"workers"`
}

// Handlers returns the handlers of the units that the user of ctx may call. It blocks for about a second if a member
// does not answer.
func (d *Dispatcher) Handlers(ctx context.Context) (all Handlers, err error) {
	b, err := d.request(ctx, d.gatherHandlers, func(ctx context.Context) Reply { return d.askToRead(ctx, []byte{kindHandlers}) })
	if err != nil {
		return all, err
	}
	if err := json.Unmarshal(b, &all); err != nil {
		return all, fmt.Errorf("grid: the list of handlers is damaged: %w", err)
	}
	keepCallable(ctx, all.Units) // the user of a port may have fewer rights than a client's handle
	return all, nil
}

// RequestSchema describes the request of a handler, or returns the zero Schema if no instance describes it. Unless this
// process runs the handler, it blocks as Handlers does.
func (d *Dispatcher) RequestSchema(ctx context.Context, unit, name string) (schema.Schema, error) {
	if h, found := d.ownHandlers().Handler(unit, name); found {
		return h.Request, nil
	}
	all, err := d.Handlers(ctx)
	h, _ := all.Units.Handler(unit, name)
	return h.Request, err
}

// Advice says which handler a call with an unknown one may have meant, or returns "" if that is not known.
func (d *Dispatcher) Advice(ctx context.Context, unit, name string, keyed bool) string {
	defer d.advising.Add(-1)
	if d.advising.Add(1) > maxAdvising {
		return ""
	}
	ctx, cancel := context.WithTimeout(ctx, adviceTimeout)
	defer cancel()
	all, err := d.Handlers(ctx)
	if err != nil {
		return ""
	}
	advice := all.Units.Advice(unit, name, keyed)
	if advice != "" && len(all.Missing) > 0 {
		advice += " (not all instances have listed their handlers)"
	}
	return advice
}

// askToRead is askAny for a request without effects, which is always safe to repeat.
func (d *Dispatcher) askToRead(ctx context.Context, request []byte) Reply {
	r := d.askAny(ctx, true, func() []byte { return request })
	if r.Status == Indeterminate || r.Status == statusLost {
		r.Status = Unavailable
	}
	return r
}

func keepCallable(ctx context.Context, units catalog.Catalog) {
	who := access.From(ctx)
	maps.DeleteFunc(units, func(unit string, _ []catalog.Handler) bool {
		return who.May(access.Need{Right: access.Call, Name: unit}) != nil
	})
}

func (d *Dispatcher) gatherHandlers(ctx context.Context) Reply {
	all, workers := Handlers{Units: catalog.Catalog{}}, catalog.Catalog{}
	replies := d.askAll(ctx, []byte{kindHandlersHere})
	for _, member := range slices.Sorted(maps.Keys(replies)) {
		var report handlersReport
		if r := replies[member]; r.Status != OK || json.Unmarshal(r.Body, &report) != nil {
			all.Missing = append(all.Missing, member)
			continue
		}
		all.Units.Merge(report.Own)
		workers.Merge(report.Workers.Units)
		all.Missing = append(all.Missing, report.Workers.Missing...)
	}
	all.Units.Merge(workers)
	keepCallable(ctx, all.Units)
	return replyJSON(all)
}

func (d *Dispatcher) ownHandlers() catalog.Catalog {
	own := catalog.Catalog{}
	for _, h := range d.Hosted() {
		if h.spec.Handlers != nil {
			own.Add(h.spec.Unit, h.spec.Handlers())
		}
	}
	return own
}

// handlersHere describes the handlers of this process and of its workers.
func (d *Dispatcher) handlersHere(ctx context.Context) handlersReport {
	report := handlersReport{Own: d.ownHandlers(), Workers: Handlers{Units: catalog.Catalog{}}}
	ctx, cancel := context.WithTimeout(ctx, describeTimeout)
	defer cancel()
	workers := d.distinctWorkers()
	names, replies := slices.Sorted(maps.Keys(workers)), make([]Reply, len(workers))
	var wg sync.WaitGroup
	for i, name := range names {
		wg.Go(func() { replies[i] = roundTrip(ctx, workers[name].conn, workers[name].kind, []byte{kindHandlersHere}) })
	}
	wg.Wait()
	for i, name := range names {
		var theirs handlersReport
		if r := replies[i]; r.Status != OK || json.Unmarshal(r.Body, &theirs) != nil {
			report.Workers.Missing = append(report.Workers.Missing, name)
			continue
		}
		maps.DeleteFunc(theirs.Own, func(unit string, _ []catalog.Handler) bool { return !workers[name].mayRun(unit) })
		report.Workers.Units.Merge(theirs.Own)
	}
	return report
}

// distinctWorkers returns a worker for each program that the attached ones run, by name. Workers that do not say which
// program they run are all returned.
func (d *Dispatcher) distinctWorkers() map[string]*link {
	type program struct{ unit, revision, hash string }
	seen, chosen := map[program]bool{}, map[string]*link{}
	d.mu.Lock()
	defer d.mu.Unlock()
	for l := range d.workers {
		for unit, in := range l.samples {
			if p := (program{unit, in.Revision, in.Program}); in.State != Silent && !seen[p] {
				seen[p], chosen[in.Name] = p.revision+p.hash != "", l
			}
		}
	}
	return chosen
}
