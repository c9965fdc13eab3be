package live

import (
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/spacegrid/spacegrid/grid"
)

// subprotocol is what clients offer when they connect.
const subprotocol = "grid.v1"

// closeCode is why the server ends a connection.
type closeCode uint16

// The close codes that RFC 6455 has for violations of it.
const (
	closeNoWebSocket closeCode = 1002 // a frame is malformed
	closeNoUTF8      closeCode = 1007 // a text is not UTF-8
)

// The close codes, in the range that is free for applications.
const (
	closeBadFrame  closeCode = 4400 // a message is malformed or out of place
	closeLogin     closeCode = 4401 // the login is refused, or has ended
	closeNoHello   closeCode = 4408 // no hello in time
	closeDuplicate closeCode = 4409 // an id is in use already
	closeTooBig    closeCode = 4413 // a message is over its limit
	closeRate      closeCode = 4429 // too many messages, or answers that are not read
	closeDrain     closeCode = 4503 // the member is about to stop
	closeRenew     closeCode = 4504 // a page has to log in again
)

// closeError is an error that ends the connection, such as a protocol violation. It holds the code
// and reason of the close frame.
type closeError struct {
	code   closeCode
	reason string // at most 123 bytes, the most a close message holds
}

// Error returns the reason.
func (b *closeError) Error() string { return b.reason }

func closeErrorf(code closeCode, format string, args ...any) *closeError {
	const most = 123
	return &closeError{code, shorten(fmt.Sprintf(format, args...), most)}
}

// shorten cuts a text to at most so many bytes of valid UTF-8.
func shorten(text string, most int) string {
	return strings.ToValidUTF8(text[:min(len(text), most)], "")
}

// Filter is the filter of a watch, as a client of the HTTP port writes it.
type Filter struct {
	Template json.RawMessage `json:"template"`
	Where    string          `json:"where"` // a condition
	Args     json.RawMessage `json:"args"`  // of the condition
}

// clientFrame is a message from a client. T determines which fields apply.
type clientFrame struct {
	T      string `json:"t"`
	ID     uint32 `json:"id"`
	Client string `json:"client"` // hello: name and version, for listings
	Space  string `json:"space"`
	Filter
	channelFrame
	traceFrame
	Before   bool   `json:"before"`   // with the values that changes replaced
	Claims   bool   `json:"claims"`   // claims and releases too
	Elements bool   `json:"elements"` // the elements of structures too
	From     string `json:"from"`     // snapshot, now, or a cursor
	Credit   int    `json:"credit"`
	BatchMS  *int   `json:"batch_ms"`
	Cursor   string `json:"cursor"`
	N        int    `json:"n"`
	// Consistent makes the snapshot one moment of all partitions.
	Consistent bool `json:"consistent"`

	// hello, on a secured grid: user and password, or a token.
	User     string `json:"user"`
	Password string `json:"password"`
	Token    string `json:"token"`
}

const (
	maxClientName = 128 // bytes of a client's name that are kept
	maxBatch      = time.Second
)

// parseClientFrame reads a message and checks what can be checked without
// knowing the connection.
func parseClientFrame(b []byte, decode func([]byte, any) error) (clientFrame, error) {
	var f clientFrame
	if err := decode(b, &f); err != nil {
		return f, closeErrorf(closeBadFrame, "%v", err)
	}
	bad := func(what string) (clientFrame, error) { return f, closeErrorf(closeBadFrame, "%s: %s", f.T, what) }
	switch f.T {
	case "hello":
		f.Client = shorten(f.Client, maxClientName)
		return f, nil
	case "ping":
		return f, nil
	case "watch":
		switch {
		case f.Space == "":
			return bad("space is missing")
		case f.Credit < 0:
			return bad("credit is negative")
		case f.BatchMS != nil && (*f.BatchMS < 0 || time.Duration(*f.BatchMS)*time.Millisecond > maxBatch):
			return bad("batch_ms is 0 to 1000")
		}
	case "credit":
		if f.N <= 0 {
			return bad("n is not positive")
		}
	case "ack", "unwatch", "subscribe", "unsubscribe", "publish":
	default:
		return f, closeErrorf(closeBadFrame, "unknown message %q", f.T)
	}
	if f.ID == 0 {
		return bad("id is missing")
	}
	return f, nil
}

// options says what a watch reports, apart from its filter, and where it begins.
func (f *clientFrame) options() grid.WatchOptions {
	o := grid.WatchOptions{Claims: f.Claims, Elements: f.Elements, Consistent: f.Consistent}
	switch f.From {
	case "", "snapshot":
	case "now":
		o.Now = true
	default:
		o.From = grid.Cursor(f.From)
	}
	return o
}

// mustJSON encodes what is made of plain values.
func mustJSON(v any) []byte {
	b, err := json.Marshal(v)
	if err != nil {
		panic("live: a message has no JSON: " + err.Error())
	}
	return b
}

type welcomeFrame struct {
	T       string        `json:"t"`
	Session string        `json:"session"`
	Member  grid.MemberID `json:"member,omitempty"`
	PingS   float64       `json:"ping_s"`
	Limits  welcomeLimits `json:"limits"`
}

type welcomeLimits struct {
	FrameBytes    int `json:"frame_bytes"`
	Subscriptions int `json:"subscriptions"`
	QueueEvents   int `json:"queue_events"`
	QueueBytes    int `json:"queue_bytes"`
	Credit        int `json:"credit"`
}

type byeFrame struct {
	T       string   `json:"t"`
	Reason  string   `json:"reason"`
	RetryMS [2]int   `json:"retry_ms"` // the range to draw the pause from
	Other   []string `json:"other"`    // HTTP addresses of other members
}

// Failure is an error as a client sees it, with the codes of the HTTP port.
type Failure struct {
	Code          string `json:"code"`
	Name          string `json:"name"`
	Message       string `json:"message"`
	Hint          string `json:"hint,omitempty"`
	Retryable     bool   `json:"retryable"`
	Indeterminate bool   `json:"indeterminate"`
}

// errorFrame reports what went wrong with a subscription, or with a request for
// one; it has none afterwards.
func (s *Server) errorFrame(id uint32, err error) []byte {
	return mustJSON(struct {
		T  string `json:"t"`
		ID uint32 `json:"id"`
		Failure
	}{"error", id, s.config.Explain(err)})
}

// watchingFrame confirms a watch, and tells one that has no credit why nothing will come.
func watchingFrame(id uint32, resumed bool, credit int) []byte {
	b := fmt.Appendf(nil, `{"t":"watching","id":%d,"resumed":%t`, id, resumed)
	if credit == 0 {
		b = fmt.Appendf(b, `,"hint":%q`, fmt.Sprintf(`No entry or event is sent without credit: send {"t":"credit","id":%d,"n":1000}.`, id))
	}
	return append(b, '}')
}

// resetFrame tells the client to discard its data for one partition, or for all if partition is
// negative.
func resetFrame(id uint32, reason string, partition int) []byte {
	b := fmt.Appendf(nil, `{"t":"reset","id":%d,"reason":%q`, id, reason)
	if partition >= 0 {
		b = fmt.Appendf(b, `,"partition":%d`, partition)
	}
	return append(b, '}')
}

func snapshotEndFrame(id uint32, cursor []byte) []byte {
	return fmt.Appendf(nil, `{"t":"snapshot_end","id":%d,"cursor":%q}`, id, cursor)
}

func markFrame(id uint32, cursor []byte) []byte {
	b := fmt.Appendf(make([]byte, 0, frameMargin+len(cursor)), `{"t":"mark","id":%d`, id)
	return append(appendCursor(b, cursor), '}')
}

// appendCursor appends the field with a cursor, which is long and has nothing to escape.
func appendCursor(dst, cursor []byte) []byte {
	return append(append(append(dst, `,"cursor":"`...), cursor...), '"')
}
