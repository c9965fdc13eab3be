package web

import (
	"encoding/json"
	"errors"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/admin/engine"
	"github.com/spacegrid/spacegrid/internal/admin/unitcall"
	"github.com/spacegrid/spacegrid/internal/admin/unitload"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/service/errcode"
)

// invoke calls a handler of a unit: request and response are JSON here and
// canonical msgpack there.
func (s *Server) invoke(w http.ResponseWriter, r *http.Request) error {
	var in struct {
		Key     json.RawMessage `json:"key"`
		Request json.RawMessage `json:"request"`
	}
	if err := readJSON(r, &in); err != nil {
		return err
	}
	var key []byte // a service has none, and a method may have it in its request
	if len(in.Key) > 0 {
		k, err := msgp.FromJSON(nil, in.Key)
		if err != nil {
			return err
		}
		if key, err = grid.KeyOf(k); err != nil {
			return err
		}
	}
	if len(in.Request) == 0 {
		in.Request = json.RawMessage("null")
	}
	request, err := msgp.FromJSON(nil, in.Request)
	if err != nil {
		return err
	}
	call := unitcall.Call{Unit: r.PathValue("unit"), Handler: r.PathValue("handler"), Key: key, Request: request}
	if err := call.KeepDecimals(r.Context(), s.grid, in.Request); err != nil {
		return err
	}
	if queryFlag(r, "each") {
		return call.Explain(r.Context(), s.grid, s.scatterEach(w, r, key, call.Request))
	}
	var sent []byte // the key, which Do may derive
	response, err := call.Do(r.Context(), s.grid, func(key []byte) ([]byte, error) {
		sent = key
		return s.call(r, key, call.Request)
	})
	if len(in.Key) == 0 && errors.Is(err, grid.ErrUnknownHandler) { // 400, as for a method without its key
		return invalid(detail(err), "GET /openapi.json lists the handlers")
	} else if err != nil {
		return withRequestID(err, &call, sent)
	}
	body := []byte(`{"response":`)
	if len(response) == 0 {
		body = append(body, "null"...)
	} else if body, err = msgp.AppendJSON(body, response); err != nil {
		return err
	}
	return writeBody(w, http.StatusOK, typeJSON, append(body, '}', '\n'))
}

// withRequestID adds the id of a call to an error that its handler has logged.
func withRequestID(err error, call *unitcall.Call, key []byte) error {
	refusal, refused := errors.AsType[*grid.HandlerError](err)
	if !refused || errors.Is(err, errcode.ErrRefused) || refusal.Code != "" && !errcode.IsOwn(refusal.Code) || errors.Is(err, grid.ErrServiceInterrupted) {
		return err
	}
	p := problemOf(err)
	p.Request = errcode.RequestID(call.Unit, call.Handler, key, call.Request)
	return p
}

// call makes the call, once for its Idempotency-Key if it has one. Below the level that knows
// ids the header means nothing, as to the members of the release before.
func (s *Server) call(r *http.Request, key, request []byte) ([]byte, error) {
	ctx, unit, handler, id := r.Context(), r.PathValue("unit"), r.PathValue("handler"), r.Header.Get("Idempotency-Key")
	router := engine.Router(s.grid)
	if id != "" && router.State().Level < space.LevelExact {
		// This member may be the last to hear of the level.
		if err := router.Agree(ctx); err != nil {
			return nil, err
		}
	}
	if id == "" || router.State().Level < space.LevelExact {
		return s.grid.Call(ctx, unit, handler, key, request)
	}
	return s.grid.CallOnce(ctx, unquoted(id), unit, handler, key, request)
}

// unquoted returns the text of a header that may be a structured field.
func unquoted(id string) string {
	if n := len(id); n >= 2 && id[0] == '"' && id[n-1] == '"' {
		return id[1 : n-1]
	}
	return id
}

// listUnits says what the functions of units have done in this process. With ?all=true it also names
// the units of the whole grid, unless too few members answer.
func (s *Server) listUnits(w http.ResponseWriter, r *http.Request) error {
	answer := map[string]any{"functions": engine.Host(s.grid).Status()}
	if queryFlag(r, "all") {
		if signals, err := unitload.All(r.Context(), s.grid); err == nil {
			answer["units"] = append([]string{}, slices.Sorted(maps.Keys(signals))...)
		}
	}
	return writeJSON(w, http.StatusOK, answer)
}

var (
	unitLabels        = []string{"unit", "kind", "name"}
	descUnitRuns      = prometheus.NewDesc("spacegrid_unit_runs_total", "Runs of a unit's function in this process, by result.", []string{"unit", "kind", "name", "result"}, nil)
	descUnitSeconds   = prometheus.NewDesc("spacegrid_unit_run_seconds_total", "Time that the runs of a unit's function have taken.", unitLabels, nil)
	descUnitRunning   = prometheus.NewDesc("spacegrid_unit_running", "Runs of a unit's function that have not returned.", unitLabels, nil)
	descUnitAbandoned = prometheus.NewDesc("spacegrid_unit_abandoned", "Runs of a unit's function that continue after their caller has left.", unitLabels, nil)

	descUnitReads      = prometheus.NewDesc("spacegrid_unit_entries_read_total", "Entries that the transactions of a unit's function have read.", unitLabels, nil)
	descUnitWrites     = prometheus.NewDesc("spacegrid_unit_entries_written_total", "Entries that they have written or removed, also in runs that lost a conflict.", unitLabels, nil)
	descUnitPartitions = prometheus.NewDesc("spacegrid_unit_partitions_searched_total", "Partitions that their searches have visited.", unitLabels, nil)
	descUnitConflicts  = prometheus.NewDesc("spacegrid_unit_conflicts_total", "Runs of those transactions that were repeated because of another transaction.", unitLabels, nil)
)

// collectUnits publishes what listUnits says.
func (s *Server) collectUnits(out chan<- prometheus.Metric) {
	for _, f := range engine.Host(s.grid).Status() {
		labels := []string{strings.ToValidUTF8(f.Unit, "?"), string(f.Kind), strings.ToValidUTF8(f.Name, "?")}
		for result, n := range f.Runs {
			out <- prometheus.MustNewConstMetric(descUnitRuns, prometheus.CounterValue, float64(n), append(labels, result)...)
		}
		out <- prometheus.MustNewConstMetric(descUnitSeconds, prometheus.CounterValue, f.Seconds, labels...)
		out <- prometheus.MustNewConstMetric(descUnitRunning, prometheus.GaugeValue, float64(f.Running), labels...)
		out <- prometheus.MustNewConstMetric(descUnitAbandoned, prometheus.GaugeValue, float64(f.Abandoned), labels...)
		for desc, n := range map[*prometheus.Desc]uint64{
			descUnitReads: f.Cost.Reads, descUnitWrites: f.Cost.Writes, descUnitPartitions: f.Cost.Partitions, descUnitConflicts: f.Cost.Conflicts,
		} {
			out <- prometheus.MustNewConstMetric(desc, prometheus.CounterValue, float64(n), labels...)
		}
	}
}
