// Package otlphttp sends spans to a collector over OTLP/HTTP, as protobuf or JSON.
//
// It replaces OpenTelemetry's otlptracehttp, which links gRPC. gRPC adds pages to http.DefaultServeMux, and
// their templates make the linker keep every exported method of a program. The generated request and response
// types in proto/otlp/collector also link gRPC, so this package must not import them.
//
// [ReadConfig] interprets the OTEL_EXPORTER_OTLP_* variables. A [Client] sends one batch per call and retries
// transient failures, so a collector may get a batch twice. Sampling, queueing and batching are left to the SDK.
package otlphttp
