package otlphttp

import (
	"cmp"
	"compress/gzip"
	"encoding/json"
	"fmt"
	"io"
	"mime"
	"net/http"
	"strings"

	"google.golang.org/protobuf/encoding/protowire"
)

const (
	// maxResponseBytes limits the memory for a response, after decompression.
	maxResponseBytes = 4 << 20
	// maxQuoted limits the characters of a response in an error, which becomes a line of the log.
	maxQuoted = 1024

	// These are the field numbers of ExportTraceServiceResponse and of the message in it.
	partialSuccessField = 1
	rejectedSpansField  = 1
	errorMessageField   = 2
)

// partialSuccess is the content of a response with status 2xx. It is zero if the collector has nothing to report.
type partialSuccess struct {
	rejected int64
	message  string
}

func readBody(response *http.Response) (body []byte, err error) {
	r := response.Body
	// net/http does not decompress if the configured headers include Accept-Encoding.
	if strings.EqualFold(response.Header.Get("Content-Encoding"), "gzip") {
		if r, err = gzip.NewReader(r); err != nil {
			return nil, err
		}
	}
	body, err = io.ReadAll(io.LimitReader(r, maxResponseBytes+1))
	if len(body) > maxResponseBytes {
		return nil, fmt.Errorf("it has more than %d bytes", maxResponseBytes)
	}
	return body, err
}

// checkAccepted returns an error if the body of a response with status 2xx is malformed or reports a partial
// success. It ignores a body that is neither protobuf nor JSON.
func checkAccepted(contentType string, body []byte) (err error) {
	var p partialSuccess
	switch mediaType, _, _ := mime.ParseMediaType(contentType); {
	case len(body) == 0:
	case mediaType == protobufType:
		err = p.decodeProtobuf(body, false)
	case mediaType == jsonType:
		err = p.decodeJSON(body)
	}
	if err != nil {
		return fmt.Errorf("decode the response: %w", err)
	}
	if p != (partialSuccess{}) {
		return fmt.Errorf("the collector has rejected %d spans: %s", p.rejected, quote(p.message))
	}
	return nil
}

// decodeProtobuf reads a response or, if nested is true, the message in it. It skips unknown fields.
func (p *partialSuccess) decodeProtobuf(b []byte, nested bool) error {
	for len(b) > 0 {
		field, kind, end := protowire.ConsumeField(b) // validates the tag and the value
		if end < 0 {
			return protowire.ParseError(end)
		}
		_, _, start := protowire.ConsumeTag(b)
		switch value := b[start:end]; {
		case !nested && field == partialSuccessField && kind == protowire.BytesType:
			content, _ := protowire.ConsumeBytes(value)
			if err := p.decodeProtobuf(content, true); err != nil {
				return err
			}
		case nested && field == rejectedSpansField && kind == protowire.VarintType:
			n, _ := protowire.ConsumeVarint(value)
			p.rejected = int64(n)
		case nested && field == errorMessageField && kind == protowire.BytesType:
			p.message, _ = protowire.ConsumeString(value)
		}
		b = b[end:]
	}
	return nil
}

// decodeJSON follows protobuf's JSON mapping: a name is in camel case or snake case, and a number may be quoted.
func (p *partialSuccess) decodeJSON(b []byte) error {
	type fields struct {
		Rejected      json.Number `json:"rejectedSpans"`
		RejectedSnake json.Number `json:"rejected_spans"`
		Message       string      `json:"errorMessage"`
		MessageSnake  string      `json:"error_message"`
	}
	var response struct {
		Partial      fields `json:"partialSuccess"`
		PartialSnake fields `json:"partial_success"`
	}
	if err := json.Unmarshal(b, &response); err != nil {
		return err
	}
	f := cmp.Or(response.Partial, response.PartialSnake)
	n, err := cmp.Or(f.Rejected, f.RejectedSnake, "0").Float64()
	p.rejected, p.message = int64(n), cmp.Or(f.Message, f.MessageSnake)
	return err
}

func quote(text string) string { return fmt.Sprintf("%.*q", maxQuoted, strings.TrimSpace(text)) }
