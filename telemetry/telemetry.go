// Package telemetry sends the traces of a program to an OpenTelemetry collector, over OTLP/HTTP. It is
// configured by the standard OTEL_* environment variables.
//
// spacegrid serve and member.Main use it by themselves. A program that calls grid.Open or grid.Dial either
// calls [Start], or installs its own provider with otel.SetTracerProvider.
package telemetry

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"time"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/sdk/resource"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"

	"github.com/spacegrid/spacegrid/telemetry/internal/otlphttp"
)

// flushTime limits how long a stop waits for the collector.
const flushTime = 2 * time.Second

// Config describes the process. A zero field means its default.
type Config struct {
	// Instance is the resource attribute service.instance.id, unless OTEL_RESOURCE_ATTRIBUTES sets it.
	// Default: none.
	Instance string
	// Logger gets a line when exports begin to fail and when they work again, and the errors of
	// OpenTelemetry. Default: slog.Default().
	Logger *slog.Logger
}

// Start installs OpenTelemetry's global tracer provider and, unless there is one, the W3C propagator. It does
// not block. service.name is the name of the program, unless OTEL_SERVICE_NAME sets it.
//
// Start does nothing unless OTEL_EXPORTER_OTLP_ENDPOINT or OTEL_EXPORTER_OTLP_TRACES_ENDPOINT is set: there
// is no default collector. It also does nothing if the program has already installed a provider of the SDK.
// It fails if the variables ask for something that it cannot do.
//
// Spans never wait for the collector; those that it does not take are dropped and counted. stop sends the
// remaining spans and blocks for at most two seconds. It is never nil, and is safe to call twice.
func Start(ctx context.Context, c Config) (stop func(), err error) { return start(ctx, c, flushTime) }

func start(ctx context.Context, c Config, flush time.Duration) (stop func(), err error) {
	stop, previous := func() {}, otel.GetTracerProvider()
	if _, own := previous.(*sdktrace.TracerProvider); own {
		return stop, nil
	}
	if on, err := enabled(); !on {
		return stop, err
	}
	log := cmp.Or(c.Logger, slog.Default())
	collector, err := otlphttp.ReadConfig(variable, log)
	if err != nil {
		return stop, fmt.Errorf("telemetry: %w", err)
	}
	collector.UserAgent = "OTel OTLP Exporter Go/" + otlptrace.Version()
	exporter, err := otlptrace.New(ctx, otlphttp.NewClient(collector))
	if err != nil {
		return stop, fmt.Errorf("telemetry: start the exporter: %w", err)
	}
	otel.SetErrorHandler(otel.ErrorHandlerFunc(func(err error) { log.Warn("OpenTelemetry reports an error", "err", err) }))
	size := positive("OTEL_BSP_MAX_QUEUE_SIZE", sdktrace.DefaultMaxQueueSize)
	queue := newSpanQueue(exporter, size, log,
		sdktrace.WithMaxExportBatchSize(min(size, positive("OTEL_BSP_MAX_EXPORT_BATCH_SIZE", sdktrace.DefaultMaxExportBatchSize))),
		sdktrace.WithBatchTimeout(time.Duration(positive("OTEL_BSP_SCHEDULE_DELAY", sdktrace.DefaultScheduleDelay))*time.Millisecond))
	provider := sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(queue), sdktrace.WithResource(describe(ctx, c.Instance)))
	otel.SetTracerProvider(provider)
	if len(otel.GetTextMapPropagator().Fields()) == 0 {
		otel.SetTextMapPropagator(propagation.NewCompositeTextMapPropagator(propagation.TraceContext{}, propagation.Baggage{}))
	}
	log.Info("sending traces", "collector", collector.URL.Host)
	return sync.OnceFunc(func() {
		otel.SetTracerProvider(previous)
		defer time.AfterFunc(flush, queue.abort).Stop()
		defer queue.abort()
		_ = provider.Shutdown(context.Background()) // the queue has counted and logged what failed
	}), nil
}

func variable(name string) string { return strings.TrimSpace(os.Getenv(name)) }

// positive returns the number in a variable, or else the default. The SDK would panic or spin at a number below 1.
func positive(name string, otherwise int) int {
	if n, err := strconv.Atoi(variable(name)); err == nil && n > 0 {
		return n
	}
	return otherwise
}

// enabled reports whether the variables ask for traces over OTLP.
func enabled() (bool, error) {
	exporter := strings.ToLower(variable("OTEL_TRACES_EXPORTER"))
	endpoint := cmp.Or(variable("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT"), variable("OTEL_EXPORTER_OTLP_ENDPOINT"))
	switch {
	case strings.EqualFold(variable("OTEL_SDK_DISABLED"), "true"), exporter == "none", exporter == "" && endpoint == "":
		return false, nil
	case exporter != "" && exporter != "otlp":
		return false, fmt.Errorf("telemetry: the exporter %q is not supported (set OTEL_TRACES_EXPORTER to otlp or none)", exporter)
	}
	return true, nil
}

// describe returns the resource of this process. The environment overrides the defaults.
func describe(ctx context.Context, instance string) *resource.Resource {
	defaults := []attribute.KeyValue{attribute.String("service.name", filepath.Base(os.Args[0]))}
	if instance != "" {
		defaults = append(defaults, attribute.String("service.instance.id", instance))
	}
	// The result has the attributes that are well-formed. The provider reads the variables again and reports the others.
	r, _ := resource.New(ctx, resource.WithAttributes(defaults...), resource.WithTelemetrySDK(), resource.WithFromEnv())
	return r
}
