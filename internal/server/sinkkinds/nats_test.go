//go:build proof

package sinkkinds

import (
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/connect/natstest"
	"github.com/spacegrid/spacegrid/internal/proof/accesstest"
)

// natsUsers has the permissions that docs/nats.md lists. The consumer needs no login.
const natsUsers = `
allow_non_tls: true
no_auth_user: consumer
authorization { users: [
	{user: consumer, password: none}
	{user: mute, password: secret, permissions: {publish: [nothing]}}
	{user: grid, password: secret, permissions: {
		publish: ["shop.>", "_SPACEGRID.shop.*", "$JS.API.STREAM.INFO.*", "$JS.API.STREAM.MSG.GET.*",
			"$JS.API.STREAM.CREATE.shop_spacegrid", "$JS.API.STREAM.PURGE.shop_spacegrid"]
		subscribe: ["_INBOX.>"]
	}}
]}`

// A secured grid sends filtered changes to a server with TLS and a login. Settings that cannot work are
// refused with their reason, and no sink is added.
func TestNATSFromASecuredGrid(t *testing.T) {
	secrets := t.TempDir()
	write := func(name string, data []byte) string {
		path := filepath.Join(secrets, name)
		accesstest.Must(t, os.WriteFile(path, data, 0o600))
		return path
	}
	donor := httptest.NewTLSServer(nil) // for its certificate, which is valid for 127.0.0.1
	donor.Close()
	key, err := x509.MarshalPKCS8PrivateKey(donor.TLS.Certificates[0].PrivateKey)
	accesstest.Must(t, err)
	cert := write("cert", pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: donor.Certificate().Raw}))
	server := natstest.Start(t, fmt.Sprintf("tls { cert_file: %q, key_file: %q }", cert, write("key", pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})))+natsUsers, "")
	server.CreateStream("shop", nil)
	t.Setenv("NATS_PASSWORD", "secret")

	g, _ := accesstest.Open(t, grid.Config{Sinks: Secured("", secrets, nil)})
	type order struct {
		ID    string `grid:"id,key"`
		Total int    `grid:"total"`
		Card  string `grid:"card"`
	}
	orders, err := grid.OpenSpace[order](t.Context(), g, "eu.orders")
	accesstest.Must(t, err)
	add := func(settings string) error {
		config := fmt.Sprintf("{url: %q, stream: shop, subject: shop, %s}", server.URL(), settings)
		return g.AddSink(t.Context(), grid.SinkDefinition{Name: "events", Kind: "nats", Required: true, Config: config})
	}
	for settings, want := range map[string]string{
		"tls: {}":                                   "certificate",
		"user: grid, password: secret":              "env:NAME or file:path",
		"user: grid, password: 'env:NATS_UNSET'":    "not set",
		"user: grid, password: 'env:PATH'":          "begin with NATS_",
		"user: grid, password: 'file:" + cert + "'": "Authorization Violation",
		"user: mute, password: 'env:NATS_PASSWORD'": "Permissions Violation",
		"credentials: 'file:" + cert + "'":          "nkey",
		"token: 'file:" + t.TempDir() + "/token'":   "only from files below",
		"topic: shop":                               "field topic not found",
	} {
		if err := add(settings); err == nil || !strings.Contains(err.Error(), want) || len(g.Sinks()) != 1 {
			t.Errorf("%s: got %v, want %q", settings, err, want)
		}
	}

	accesstest.Must(t, add("user: grid, password: 'env:NATS_PASSWORD', tls: {ca: 'file:"+cert+"'}, format: cloudevents, filter: {steps: [{drop: [card]}]}"))
	accesstest.Must(t, g.FlushSink(t.Context(), "events"))
	_, err = orders.Write(t.Context(), order{ID: "o 1", Total: 12, Card: "4111"})
	accesstest.Must(t, err)
	accesstest.Must(t, g.FlushSink(t.Context(), "events"))
	got := server.Consume("shop", "shop.eu%2Eorders.*")
	if len(got) != 1 || string(got[0].Data) != `{"id":"o 1","total":12}` || got[0].Headers["spacegrid-key"] != "o%201" || got[0].Headers["ce-type"] != "spacegrid.entry.created" {
		t.Errorf("the consumer sees %+v", got)
	}

	// A flush notices that the stream was created anew, and fills it again.
	server.API("STREAM.DELETE.shop", nil)
	server.CreateStream("shop", nil)
	accesstest.Must(t, g.FlushSink(t.Context(), "events"))
	if got := server.Consume("shop", "shop.*.*"); len(got) != 1 {
		t.Errorf("the new stream has %+v", got)
	}
}
