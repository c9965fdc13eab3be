package web

import (
	"encoding/json"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/proof/accesstest"
)

const gzipMagic = "\x1f\x8b"

// A profile may take longer than other requests. A second one is refused meanwhile, and a drain ends it.
func TestProfiles(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, err := grid.Open(t.Context(), grid.Config{Name: "m1", Partitions: 1})
		accesstest.Must(t, err)
		defer g.Close()
		d := openSecuredServer(t, g)
		expect := func(path string, status int, text string) {
			if w := d.send("", http.MethodGet, "http://localhost/v1/profiles/"+path, ""); w.Code != status || !strings.Contains(w.Body.String(), text) {
				t.Errorf("%s: %d %.200q", path, w.Code, w.Body)
			}
		}
		expect("heap", http.StatusOK, gzipMagic)
		expect("block?seconds=60", http.StatusOK, gzipMagic)
		expect("cpu?seconds=61", http.StatusBadRequest, "1 to 60 seconds")
		expect("cmdline", http.StatusBadRequest, "there is no profile")

		answer, err := g.Inspect(t.Context(), "m1", "profile mutex 60")
		var b []byte
		if err != nil || json.Unmarshal(answer, &b) != nil || !strings.HasPrefix(string(b), gzipMagic) {
			t.Errorf("through the member: %.50q, %v", answer, err)
		}

		go expect("mutex?seconds=60", http.StatusServiceUnavailable, "DRAINING")
		synctest.Wait()
		expect("block", http.StatusConflict, "PROFILING")
		accesstest.Must(t, d.Close())
		synctest.Wait()
	})
}
