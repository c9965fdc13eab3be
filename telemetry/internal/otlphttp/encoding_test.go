package otlphttp

import (
	"compress/gzip"
	"encoding/json"
	"math"
	"strings"
	"testing"

	commonpb "go.opentelemetry.io/proto/otlp/common/v1"
	tracepb "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/proto"
)

// JSON has hexadecimal ids, numeric enumerations and quoted 64-bit integers, and can express every value.
func TestJSON(t *testing.T) {
	double := func(v float64) *commonpb.AnyValue {
		return &commonpb.AnyValue{Value: &commonpb.AnyValue_DoubleValue{DoubleValue: v}}
	}
	for want, message := range map[string]proto.Message{
		`{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"sell"}]}]}]}`: &tracepb.TracesData{ResourceSpans: batch},

		`{"parentSpanId":"0C","spanId":"0B","traceId":"000A"}`: &tracepb.Span{TraceId: []byte{0, 10}, SpanId: []byte{11}, ParentSpanId: []byte{12}},
		`{"links":[{"spanId":"0B"}]}`:                          &tracepb.Span{Links: []*tracepb.Span_Link{{SpanId: []byte{11}}}},
		`{"endTimeUnixNano":"7","flags":1,"kind":2}`:           &tracepb.Span{EndTimeUnixNano: 7, Flags: 1, Kind: tracepb.Span_SPAN_KIND_SERVER},

		"{\"name\":\"\ufffd\"}":       &tracepb.Span{Name: "\xff"},
		`{"boolValue":false}`:         &commonpb.AnyValue{Value: &commonpb.AnyValue_BoolValue{}},
		`{"intValue":"0"}`:            &commonpb.AnyValue{Value: &commonpb.AnyValue_IntValue{}},
		`{"bytesValue":"/w=="}`:       &commonpb.AnyValue{Value: &commonpb.AnyValue_BytesValue{BytesValue: []byte{255}}},
		`{"doubleValue":0.5}`:         double(0.5),
		`{"doubleValue":"NaN"}`:       double(math.NaN()),
		`{"doubleValue":"Infinity"}`:  double(math.Inf(1)),
		`{"doubleValue":"-Infinity"}`: double(math.Inf(-1)),
	} {
		if got, err := json.Marshal(jsonObject(message.ProtoReflect())); err != nil || string(got) != want {
			t.Errorf("%s, %v, want %s", got, err, want)
		}
	}
}

// A request may have maxRequestBytes before compression, and no more.
func TestRequestLimit(t *testing.T) {
	const framing = 4 * 5 // four nested fields, each with a tag and a length
	name := strings.Repeat("a", maxRequestBytes-framing+1)
	if body, err := encodeRequest(batchOf(&tracepb.Span{Name: name[1:]}), Config{}); len(body) != maxRequestBytes {
		t.Errorf("at the limit: %d bytes, %v", len(body), err)
	}
	if err := newFakeClient("COMPRESSION=gzip", hang).UploadTraces(t.Context(), batchOf(&tracepb.Span{Name: name})); !failsWith(err, "more than") {
		t.Errorf("above the limit: %v", err)
	}
}

// A refusal, a partial success and a malformed or oversized response are errors that give the reason.
func TestResponses(t *testing.T) {
	ok := func(contentType, body string) fakeTransport { return respond(200, "Content-Type", contentType, body) }
	compressed := func(status, size int) fakeTransport {
		var body strings.Builder
		w := gzip.NewWriter(&body)
		w.Write([]byte(strings.Repeat("a", size)))
		w.Close()
		return respond(status, "Content-Encoding", "gzip", body.String())
	}
	for i, x := range []struct {
		answer fakeTransport
		want   string
	}{
		{ok("text/plain", "OK"), ""},
		{ok(protobufType, "\x0a\x00"), ""},
		{ok(protobufType, "\x08\x01\x12\x01a"), ""}, // unknown fields
		{ok(protobufType, "\x0a\x09\x08\x02\x18\x01\x12\x03old"), `rejected 2 spans: "old"`},
		{ok(protobufType, "\x0a\x01\x08"), "decode the response"},
		{ok(jsonType, ""), ""},
		{ok(jsonType, `{"partialSuccess":{"rejectedSpans":"0"},"other":1}`), ""},
		{ok("Application/JSON; charset=utf-8", `{"partialSuccess":{"rejectedSpans":"2","errorMessage":"old"}}`), `rejected 2 spans: "old"`},
		{ok(jsonType, `{"partial_success":{"rejected_spans":2,"error_message":"old"}}`), `rejected 2 spans: "old"`},
		{ok(jsonType, `{"partialSuccess":{"errorMessage":"warning"}}`), "warning"},
		{ok(jsonType, "{"), "decode the response"},
		{compressed(202, maxResponseBytes), ""},
		{compressed(202, maxResponseBytes+1), "more than"},
		{compressed(400, maxQuoted+1), `status 400: "` + strings.Repeat("a", maxQuoted) + `"`},
		{respond(200, "Content-Encoding", "gzip", "plain"), "read the response"},
	} {
		if err := newFakeClient("", x.answer).UploadTraces(t.Context(), batch); !failsWith(err, x.want) {
			t.Errorf("row %d: %v, want %q", i, err, x.want)
		}
	}
}

// No response makes a decoder panic.
func FuzzResponse(f *testing.F) {
	f.Add([]byte("\x0a\x07\x08\x02\x12\x03old"))
	f.Add([]byte(`{"partialSuccess":{"rejectedSpans":"2","errorMessage":"old"}}`))
	f.Fuzz(func(_ *testing.T, body []byte) {
		checkAccepted(protobufType, body)
		checkAccepted(jsonType, body)
	})
}
