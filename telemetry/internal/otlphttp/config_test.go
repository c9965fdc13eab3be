package otlphttp

import (
	"bytes"
	"compress/gzip"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"

	tracepb "go.opentelemetry.io/proto/otlp/trace/v1"
	"go.uber.org/goleak"
	"google.golang.org/protobuf/proto"
)

// The proxy is set here because net/http reads its variables only once. It does not apply to loopback addresses.
func TestMain(m *testing.M) {
	os.Setenv("HTTP_PROXY", "http://proxy.invalid:3128")
	os.Setenv("NO_PROXY", "direct.invalid")
	goleak.VerifyTestMain(m)
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// failsWith reports whether the text of err contains want, or err is nil and want is "".
func failsWith(err error, want string) bool {
	return (err == nil) == (want == "") && strings.Contains(fmt.Sprint(err), want)
}

func batchOf(span *tracepb.Span) []*tracepb.ResourceSpans {
	return []*tracepb.ResourceSpans{{ScopeSpans: []*tracepb.ScopeSpans{{Spans: []*tracepb.Span{span}}}}}
}

var batch = batchOf(&tracepb.Span{Name: "sell"})

// configure reads pairs NAME=VALUE, separated by semicolons and without the general prefix.
func configure(settings string) (c Config, logged string, err error) {
	variables := map[string]string{"OTEL_EXPORTER_OTLP_ENDPOINT": "http://direct.invalid"}
	for pair := range strings.SplitSeq(settings, ";") {
		name, value, _ := strings.Cut(pair, "=")
		variables["OTEL_EXPORTER_OTLP_"+name] = value
	}
	var log strings.Builder
	c, err = ReadConfig(func(name string) string { return variables[name] }, slog.New(slog.NewTextHandler(&log, nil)))
	return c, log.String(), err
}

// Each setting has its effect on the request, and the variable for traces takes precedence. An invalid value
// is logged without its text, and ignored.
func TestSettings(t *testing.T) {
	seen := make(chan http.Header, 1)
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body := must(io.ReadAll(r.Body))
		if r.Header.Get("Content-Encoding") == "gzip" {
			body = must(io.ReadAll(must(gzip.NewReader(bytes.NewReader(body)))))
		}
		valid := proto.Unmarshal(body, &tracepb.TracesData{}) == nil
		if r.Header.Get("Content-Type") == "application/json" {
			valid = json.Valid(body)
		}
		if !valid || r.Method != http.MethodPost || !bytes.Contains(body, []byte("sell")) {
			t.Errorf("%s with %v: %q", r.Method, r.Header, body)
		}
		header := r.Header.Clone()
		header.Set("Target", r.RequestURI)
		seen <- header
	}))
	defer server.Close()
	for _, x := range []struct {
		settings, header, want string
		warnings               int
	}{
		{"", "Target", "/v1/traces", 0},
		{"ENDPOINT=http://direct.invalid/a/", "Target", "/a/v1/traces", 0},
		{"ENDPOINT=http://direct.invalid//a%2F?b#c", "Target", "//a%2F/v1/traces", 0},
		{"ENDPOINT=http://ann:secret@direct.invalid", "Authorization", "", 0},
		{"ENDPOINT=http://proxied.invalid", "Target", "http://proxied.invalid/v1/traces", 0},
		{"TRACES_ENDPOINT=http://direct.invalid", "Target", "/", 0},
		{"TRACES_ENDPOINT=http://direct.invalid/a/", "Target", "/a/", 0},
		{"INSECURE=false;TRACES_INSECURE=false", "Target", "/v1/traces", 0},

		{"", "Content-Type", "application/x-protobuf", 0},
		{"PROTOCOL=http/json", "Content-Type", "application/json", 0},
		{"PROTOCOL=grpc;TRACES_PROTOCOL=http/protobuf", "Content-Type", "application/x-protobuf", 0},

		{"", "Content-Encoding", "", 0},
		{"COMPRESSION=GZIP;PROTOCOL=http/json", "Content-Encoding", "gzip", 0},
		{"COMPRESSION=gzip;TRACES_COMPRESSION=none", "Content-Encoding", "", 0},
		{"COMPRESSION=gzip;TRACES_COMPRESSION=zstd", "Content-Encoding", "gzip", 1},

		{"", "User-Agent", "shop", 0},
		{"HEADERS=user-agent=own", "User-Agent", "own", 0},
		{"HEADERS=content-type=text/plain", "Content-Type", "application/x-protobuf", 0},
		{"HEADERS=a=1,b=2, a = x%20y%2C+z==", "A", "x y,+z==", 0},
		{"HEADERS=a=1;TRACES_HEADERS=b=2", "A", "", 0},
		{"TRACES_HEADERS=secret,=secret,a b=secret,a=1,a=secret%", "A", "1", 4},
	} {
		config, logged, err := configure(x.settings)
		if err != nil || strings.Count(logged, "\n") != x.warnings || strings.Contains(logged, "secret") {
			t.Fatalf("%s: %v, and the log is %q", x.settings, err, logged)
		}
		config.UserAgent = "shop"
		c := NewClient(config)
		c.http.Transport.(*http.Transport).DialContext = func(context.Context, string, string) (net.Conn, error) {
			return net.Dial("tcp", server.Listener.Addr().String())
		}
		if err := c.UploadTraces(t.Context(), batch); err != nil {
			t.Fatalf("%s: %v", x.settings, err)
		}
		if got := (<-seen).Get(x.header); got != x.want {
			t.Errorf("%s: %s is %q, want %q", x.settings, x.header, got, x.want)
		}
		c.Stop(t.Context())
	}
}

// The collector's certificate is always verified, and the client presents its own if it has one.
func TestCertificates(t *testing.T) {
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if len(r.TLS.PeerCertificates) == 0 || r.ProtoMajor != 2 {
			w.WriteHeader(http.StatusUnauthorized)
		}
	}))
	server.TLS, server.EnableHTTP2 = &tls.Config{ClientAuth: tls.RequestClientCert}, true
	server.Config.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, slog.LevelError)
	server.StartTLS()
	defer server.Close()
	t.Chdir(t.TempDir())
	key := must(x509.MarshalPKCS8PrivateKey(server.TLS.Certificates[0].PrivateKey))
	os.WriteFile("key", pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key}), 0o600)
	os.WriteFile("crt", pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}), 0o600)

	const mutual = "CERTIFICATE=crt;CLIENT_CERTIFICATE=crt;CLIENT_KEY=key;"
	plain := "ENDPOINT=http://" + server.Listener.Addr().String()
	for _, x := range []struct {
		settings, want string
		warnings       int
	}{
		{mutual, "", 0},
		{"TRACES_CERTIFICATE=crt;TRACES_CLIENT_CERTIFICATE=crt;TRACES_CLIENT_KEY=key", "", 0},
		{mutual + "TRACES_CERTIFICATE=absent;TRACES_CLIENT_CERTIFICATE=crt;TRACES_CLIENT_KEY=crt", "", 2},
		{"", "failed to verify", 0},
		{"INSECURE=true;TRACES_INSECURE=true", "failed to verify", 0},
		{"CERTIFICATE=key", "failed to verify", 1},
		{"CERTIFICATE=crt", "status 401", 0},
		{"CERTIFICATE=crt;TRACES_CLIENT_CERTIFICATE=crt;CLIENT_KEY=key", "status 401", 1},
		{"CERTIFICATE=crt;" + plain, "use https://", 0},
		{"CLIENT_CERTIFICATE=crt;CLIENT_KEY=key;" + plain, "use https://", 0},
	} {
		config, logged, err := configure("ENDPOINT=" + server.URL + ";" + x.settings)
		if err == nil {
			c := NewClient(config)
			err = c.UploadTraces(t.Context(), batch)
			c.Stop(t.Context())
		}
		if !failsWith(err, x.want) || strings.Count(logged, "\n") != x.warnings {
			t.Errorf("%s: %v, want %q; the log is %q", x.settings, err, x.want, logged)
		}
	}
}
