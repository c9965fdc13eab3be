package workload

import (
	"bytes"
	"strconv"
)

// Request is one HTTP request. With a body it is a POST with an Idempotency-Key, and otherwise a GET.
type Request struct {
	Target Text // the path and the query
	User   Text // the header From
	Body   Text // JSON
}

// Text is built by appending, so that a request allocates nothing.
type Text []byte

// Add appends a string.
func (t *Text) Add(s string) *Text {
	*t = append(*t, s...)
	return t
}

// Int appends a decimal number.
func (t *Text) Int(n int64) *Text {
	*t = strconv.AppendInt(*t, n, 10)
	return t
}

// Field returns the integer in the first field of a JSON text that has a name, or 0 if there is none. Searching costs the
// load generator far less than decoding.
func Field(body []byte, name string) int64 {
	_, rest, _ := bytes.Cut(body, []byte(`"`+name+`"`))
	rest = bytes.TrimLeft(rest, " :")
	n, _ := strconv.ParseInt(string(rest[:max(0, bytes.IndexAny(rest, ",}"))]), 10, 64)
	return n
}

// Scatter maps the numbers below 2^32 to each other, one to one, so that consecutive users are not neighbours in an index.
func Scatter(n int64) int64 { return n * scatterFactor % (1 << 32) }

// scatterFactor is odd, which makes Scatter one to one.
const scatterFactor = 1_640_531_527
