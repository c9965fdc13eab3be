package web_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/spacegrid/spacegrid/gateway/web"
	"github.com/spacegrid/spacegrid/internal/sys/admission"
)

// A refused request has no effect and says when to retry. Probes and inspection are never refused.
func TestRefusedRequests(t *testing.T) {
	const entry = "/v1/spaces/default/entries/a"
	g := newGrid(t)
	d, gate := open(t, web.Config{Grid: g}), g.Node().Monitor().Admission
	d.refused("INVALID", "GET", entry, "", "Spacegrid-Timeout-Ms", "soon")
	d.want(http.StatusNotFound, "GET", entry, "", "Spacegrid-Timeout-Ms", "5000")

	// The first write uses up the quota for hours.
	gate.SetQuotas(map[string]admission.Quota{"127.0.0.1": {Bytes: 1}})
	d.want(http.StatusNoContent, "PUT", entry+"-padding", `{"text":"`+strings.Repeat("x", 10_000)+`"}`)
	if p := d.refused("OVER_QUOTA", "PUT", entry, `{"n":1}`); !p.Retryable || p.Indeterminate {
		t.Errorf("%+v", p)
	}
	d.want(http.StatusOK, "GET", "/readyz", "")
	d.want(http.StatusOK, "GET", "/v1/status", "")
	if metrics := d.want(http.StatusOK, "GET", "/metrics", ""); !strings.Contains(metrics.body, `spacegrid_admission_refused_total{reason="quota"}`) {
		t.Error("refusals are no metric")
	}
	gate.SetQuotas(nil)
	d.want(http.StatusNotFound, "GET", entry, "")
}
