package serve

import (
	"log/slog"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/gateway/web"
	"github.com/spacegrid/spacegrid/grid/gridtest"
)

// /readyz fails until the first attempt at the apply file has ended, even in failure, and at most for
// maxApplyWait.
func TestReadinessWaitsForTheApplyFile(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		server, err := web.New(web.Config{Grid: c.Member(0)})
		if err != nil {
			t.Fatal(err)
		}
		defer server.Close()
		expect := func(when string, status int) {
			t.Helper()
			w := httptest.NewRecorder()
			if server.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/readyz", http.NoBody)); w.Code != status {
				t.Errorf("%s: %d %s", when, w.Code, w.Body)
			}
		}
		var p Process
		p.applyFile = filepath.Join(t.TempDir(), "missing.yaml")
		log := slog.New(slog.DiscardHandler)

		start := p.prepareApply(c.Member(0), log)
		expect("before the attempt", http.StatusServiceUnavailable)
		defer start(t.Context())()
		expect("after the attempt", http.StatusOK)

		p.prepareApply(c.Member(0), log)
		expect("without an attempt", http.StatusServiceUnavailable)
		time.Sleep(maxApplyWait + time.Second)
		expect("after the limit", http.StatusOK)
	})
}
