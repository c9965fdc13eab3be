package telemetry

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"go.opentelemetry.io/otel"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.uber.org/goleak"

	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/internal/network/tracing"
)

// Without a usable address of a collector, nothing is installed and no goroutine starts. A setting that
// cannot work is named.
func TestOffUnlessACollectorIsNamed(t *testing.T) {
	const endpoint = "OTEL_EXPORTER_OTLP_ENDPOINT=http://127.0.0.1:0 "
	defer goleak.VerifyNone(t, goleak.IgnoreCurrent())
	for environment, want := range map[string]string{
		"":                                     "",
		"OTEL_SERVICE_NAME=shop":               "",
		endpoint + "OTEL_SDK_DISABLED=TRUE":    "",
		endpoint + "OTEL_TRACES_EXPORTER=none": "",

		"OTEL_TRACES_EXPORTER=otlp":                          "missing or malformed",
		"OTEL_EXPORTER_OTLP_ENDPOINT=127.0.0.1:0":            "missing or malformed",
		"OTEL_EXPORTER_OTLP_ENDPOINT=http://:0":              "missing or malformed",
		endpoint + "OTEL_EXPORTER_OTLP_TRACES_ENDPOINT=%zz":  "missing or malformed",
		endpoint + "OTEL_TRACES_EXPORTER=zipkin":             `"zipkin" is not supported`,
		endpoint + "OTEL_EXPORTER_OTLP_TRACES_PROTOCOL=grpc": `"grpc" is not supported`,
	} {
		setEnvironment(t, strings.Fields(environment)...)
		before := otel.GetTracerProvider()
		stop, err := Start(t.Context(), Config{Logger: quiet})
		if otel.GetTracerProvider() != before || (err == nil) != (want == "") || !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: the provider is a %T, and the error is %v, want %q", environment, otel.GetTracerProvider(), err, want)
		}
		stop()
	}
}

// A provider that the program has installed stays in place.
func TestProviderOfTheProgramStays(t *testing.T) {
	defer otel.SetTracerProvider(otel.GetTracerProvider())
	own := sdktrace.NewTracerProvider()
	otel.SetTracerProvider(own)
	if newCollector(t); otel.GetTracerProvider() != own {
		t.Error("it was replaced")
	}
}

// A collector that fails or never answers holds up neither calls nor the stop, and every span that it has
// not taken is counted.
func TestDeadCollectorDropsAndCounts(t *testing.T) {
	const calls, spansPerCall = 20, 5
	for name, collect := range map[string]http.HandlerFunc{
		"fails": http.NotFound,
		"hangs": func(_ http.ResponseWriter, r *http.Request) {
			io.Copy(io.Discard, r.Body)
			<-r.Context().Done()
		},
	} {
		t.Run(name, func(t *testing.T) {
			server := httptest.NewServer(collect)
			defer server.Close()
			setEnvironment(t, "OTEL_EXPORTER_OTLP_ENDPOINT="+server.URL, "OTEL_BSP_MAX_QUEUE_SIZE=8", "OTEL_BSP_MAX_EXPORT_BATCH_SIZE=-1",
				"OTEL_BSP_EXPORT_TIMEOUT=3600000", "OTEL_EXPORTER_OTLP_TIMEOUT=3600000")
			dropped, exported := tracing.Dropped.Load(), tracing.Exported.Load()
			stop := must(start(t.Context(), Config{Logger: quiet}, time.Millisecond))
			gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
				c.Deploy(newShop)
				port := newPort(t, c.Member(0))
				for n := 1; n <= calls; n++ {
					ranIn(t, n, post(port, "buy", "", "traceparent", sampled(n)))
				}
			})
			stop()
			gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
				metrics := send(newPort(t, c.Member(0)), http.MethodGet, "/metrics", "")
				for _, want := range []string{
					fmt.Sprintln("spacegrid_spans_dropped_total", dropped+calls*spansPerCall), fmt.Sprintln("spacegrid_spans_exported_total", exported),
				} {
					if !strings.Contains(metrics, want) {
						t.Errorf("the metrics lack %s: %d were dropped", want, tracing.Dropped.Load())
					}
				}
			})
		})
	}
}
