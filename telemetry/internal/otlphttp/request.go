package otlphttp

import (
	"bytes"
	"compress/gzip"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"math"

	tracepb "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

const (
	protobufType = "application/x-protobuf"
	jsonType     = "application/json"

	// maxRequestBytes limits a request before compression, so that a batch cannot exhaust a collector's memory.
	maxRequestBytes = 64 << 20
)

// encodeRequest returns an ExportTraceServiceRequest. TracesData has the same encoding.
func encodeRequest(spans []*tracepb.ResourceSpans, c Config) (body []byte, err error) {
	data := &tracepb.TracesData{ResourceSpans: spans}
	if c.JSON {
		body, err = json.Marshal(jsonObject(data.ProtoReflect()))
	} else {
		body, err = proto.Marshal(data)
	}
	switch {
	case err != nil:
		return nil, err
	case len(body) > maxRequestBytes:
		return nil, fmt.Errorf("the batch has more than %d bytes (lower OTEL_BSP_MAX_EXPORT_BATCH_SIZE)", maxRequestBytes)
	case !c.Gzip:
		return body, nil
	}
	var compressed bytes.Buffer
	w := gzip.NewWriter(&compressed)
	_, err = w.Write(body)
	err = errors.Join(err, w.Close())
	return compressed.Bytes(), err
}

// jsonObject converts a message for encoding/json. Package protojson cannot be used, because OTLP departs
// from protobuf's JSON mapping: ids are hexadecimal instead of base64.
func jsonObject(message protoreflect.Message) map[string]any {
	object := map[string]any{}
	for field, value := range message.Range {
		object[field.JSONName()] = jsonValue(field.Name(), value)
	}
	return object
}

func jsonValue(field protoreflect.Name, value protoreflect.Value) any {
	switch v := value.Interface().(type) {
	case protoreflect.Message:
		return jsonObject(v)
	case protoreflect.List:
		list := make([]any, v.Len())
		for i := range list {
			list[i] = jsonValue(field, v.Get(i))
		}
		return list
	case []byte:
		if field == "trace_id" || field == "span_id" || field == "parent_span_id" {
			return fmt.Sprintf("%X", v)
		}
		return base64.StdEncoding.EncodeToString(v)
	case int64, uint64:
		return fmt.Sprint(v)
	case float64:
		switch {
		case v > math.MaxFloat64:
			return "Infinity"
		case v < -math.MaxFloat64:
			return "-Infinity"
		case math.IsNaN(v):
			return "NaN"
		}
	}
	return value.Interface()
}
