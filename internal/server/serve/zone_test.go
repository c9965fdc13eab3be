package serve

import (
	"encoding/pem"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/spacegrid/spacegrid/internal/network/cert"
)

// The zone is the node's label, read with one request that carries the service account's token. Each
// failure names its cause, and a server that the account's CA has not signed gets no token.
func TestZoneFromNode(t *testing.T) {
	var requests atomic.Int32
	api := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		requests.Add(1)
		switch node := strings.TrimPrefix(r.URL.Path, "/api/v1/nodes/"); {
		case r.Header.Get("Authorization") != "Bearer account", node == "forbidden":
			w.WriteHeader(http.StatusForbidden)
		case node == "zoned":
			fmt.Fprint(w, `{"kind":"Node","metadata":{"labels":{"kubernetes.io/os":"linux","topology.kubernetes.io/zone":"eu-1a"}}}`)
		case node == "plain":
			fmt.Fprint(w, `{"kind":"Node","metadata":{}}`)
		case node == "moved":
			http.Redirect(w, r, "/api/v1/nodes/zoned", http.StatusFound)
		default:
			http.NotFound(w, r)
		}
	}))
	api.Config.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, slog.LevelError)
	api.StartTLS()
	defer api.Close()
	host, port, err := net.SplitHostPort(api.Listener.Addr().String())
	account, foreign := t.TempDir(), t.TempDir()
	err = errors.Join(err, cert.NewAuthority(foreign), os.WriteFile(filepath.Join(foreign, "token"), []byte("account"), 0o600),
		os.WriteFile(filepath.Join(account, "token"), []byte("account\n"), 0o600),
		os.WriteFile(filepath.Join(account, "ca.crt"), pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: api.Certificate().Raw}), 0o600))
	if err != nil {
		t.Fatal(err)
	}
	t.Setenv("KUBERNETES_SERVICE_HOST", host)
	t.Setenv("KUBERNETES_SERVICE_PORT", port)
	for _, c := range []struct {
		zone, node, account, want string
		requests                  int32
	}{
		{"", "zoned", account, `"eu-1a" <nil>`, 1},
		{"mine", "zoned", account, `"mine" <nil>`, 0},
		{"", "", account, `"" <nil>`, 0},
		{"", "plain", account, `"" <nil>`, 1},
		{"", "forbidden", account, "ClusterRole", 1},
		{"", "other", account, "no such node", 1},
		{"", "moved", account, "302 Found", 1},
		{"", "zoned", foreign, "certificate", 0},
		{"", "zoned", t.TempDir(), "automountServiceAccountToken", 0},
	} {
		f := Flags{zoneNode: c.node}
		f.Config.Zone = c.zone
		zone, err := f.zone(t.Context(), c.account, slog.New(slog.DiscardHandler))
		if got, n := fmt.Sprintf("%q %v", zone, err), requests.Swap(0); !strings.Contains(got, c.want) || n != c.requests {
			t.Errorf("%+v: %s after %d requests", c, got, n)
		}
	}
}
