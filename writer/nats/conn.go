package nats

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	natsgo "github.com/nats-io/nats.go"
)

const (
	// connectTimeout limits the connection to one server of the URL.
	connectTimeout = 3 * time.Second
	// requestTimeout limits a write, and the wait for a response. A stream whose leader has died
	// answers nothing.
	requestTimeout = 10 * time.Second
	// minMessageBytes is the smallest limit on a message's size that leaves room for a mark.
	minMessageBytes = 4 << 10
)

// Error codes of JetStream.
const (
	codeNoMessage     = 10037
	codeNoStream      = 10059
	codeWrongSequence = 10071
	codeNotStored     = 10077 // for example, because the stream is full
	codeSizeRequired  = 10113
	codeInFlight      = 10164 // the expected sequence is being changed
	codeBatchTooLarge = 10199
)

// codesNoRoom say that a stream's size cannot be reserved: in the account, on enough peers, in the cluster,
// in memory, on disk, or under the account's limit for one stream.
var codesNoRoom = []int{10002, 10005, 10023, 10028, 10047, 10122}

// apiError is an error that JetStream has answered.
type apiError struct {
	Code        int    `json:"err_code"`
	Description string `json:"description"`
}

func (e *apiError) Error() string { return e.Description }

func hasCode(err error, codes ...int) bool {
	e, ok := errors.AsType[*apiError](err)
	return ok && slices.Contains(codes, e.Code)
}

// response has the fields of all responses that the sink reads.
type response struct {
	Error *apiError `json:"error"`

	Seq     uint64        `json:"seq"` // of an acknowledged message
	Message storedMessage `json:"message"`
	streamInfo
}

type storedMessage struct {
	Seq  uint64 `json:"seq"`
	Data []byte `json:"data"`
}

type streamInfo struct {
	Config  streamConfig `json:"config"`
	Created string       `json:"created"` // tells a stream from an earlier one of the same name
	State   struct {
		LastSeq uint64 `json:"last_seq"`
		Bytes   int    `json:"bytes"`
	} `json:"state"`
}

type streamConfig struct {
	Name        string          `json:"name"`
	Description string          `json:"description,omitempty"`
	Subjects    []string        `json:"subjects"`
	Retention   string          `json:"retention"`
	Storage     string          `json:"storage"`
	Replicas    int             `json:"num_replicas"`
	MaxMsgSize  int             `json:"max_msg_size,omitempty"`
	AllowRollup bool            `json:"allow_rollup_hdrs"`
	AllowAtomic bool            `json:"allow_atomic,omitempty"`
	NoAck       bool            `json:"no_ack,omitempty"`
	Sealed      bool            `json:"sealed,omitempty"`
	Transform   json.RawMessage `json:"subject_transform,omitempty"`
	Sources     json.RawMessage `json:"sources,omitempty"`

	MaxBytes          int    `json:"max_bytes,omitempty"`
	MaxMsgs           int    `json:"max_msgs,omitempty"`
	MaxMsgsPerSubject int    `json:"max_msgs_per_subject,omitempty"`
	Discard           string `json:"discard,omitempty"`
	DiscardPerSubject bool   `json:"discard_new_per_subject,omitempty"`
}

// check reports why a stream cannot keep the sink's guarantee.
func (s *streamConfig) check(subject string) error {
	switch {
	case s.Retention != "limits":
		return fmt.Errorf("has the retention policy %s, which removes the sink's marks (use a stream with the policy limits)", s.Retention)
	case !slices.Equal(s.Subjects, []string{subject + ".>"}) || s.Transform != nil || s.Sources != nil:
		return fmt.Errorf("must serve this sink alone: the one subject %s.>, no sources and no subject transform (it has the subjects %v)", subject, s.Subjects)
	case s.Sealed || s.NoAck:
		return errors.New("is sealed, or does not acknowledge messages (use another stream)")
	case s.capacity().messages < 1, s.capacity().bytes > 0 && s.MaxBytes < minMessageBytes:
		return fmt.Errorf("has no room for a message beside the sink's marks (raise max_msgs to at least %d, and max_bytes to at least %d)", marksPerBatch+1, minMessageBytes)
	case !s.AllowAtomic || !s.AllowRollup:
		return fmt.Errorf("must allow atomic batches and rollups (nats stream edit %s --allow-batch --allow-rollup)", s.Name)
	}
	return nil
}

// conn is one connection to a server. It never reconnects, because the client library would then send
// buffered messages with an unknown delay.
//
// It calls JetStream's API itself: the library's jetstream package has no atomic batches, and may read
// a message from a replica that is behind.
type conn struct {
	nc *natsgo.Conn
	// failed ends when the server reports an error outside a response, as it does for a missing
	// permission. The request would otherwise time out without a reason.
	failed context.Context
	fail   context.CancelCauseFunc
}

func connect(cfg *Config) (*conn, error) {
	c := &conn{}
	c.failed, c.fail = context.WithCancelCause(context.Background())
	options := []natsgo.Option{
		natsgo.Name("spacegrid " + cfg.owner()), natsgo.NoReconnect(), natsgo.Timeout(connectTimeout), natsgo.FlusherTimeout(requestTimeout),
		natsgo.ErrorHandler(func(_ *natsgo.Conn, _ *natsgo.Subscription, err error) { c.fail(err) }),
		natsgo.UserInfo(cfg.User, cfg.Password), natsgo.Token(cfg.Token),
	}
	if cfg.TLS != nil {
		options = append(options, natsgo.Secure(cfg.TLS))
	}
	if len(cfg.Credentials) > 0 {
		options = append(options, natsgo.UserCredentialBytes(cfg.Credentials))
	}
	var err error
	if c.nc, err = natsgo.Connect(cfg.URL, options...); err != nil {
		return nil, fmt.Errorf("nats: connect to %s: %w", cfg.URL, err)
	}
	var major, minor int
	version := c.nc.ConnectedServerVersion()
	if _, err := fmt.Sscanf(version, "%d.%d", &major, &minor); err != nil || major < 2 || major == 2 && minor < 12 {
		c.close()
		return nil, fmt.Errorf("nats: the server at %s has version %s, without atomic batches (upgrade it to 2.12 or later)", cfg.URL, version)
	}
	return c, nil
}

func (c *conn) close() {
	c.nc.Close()
	c.fail(natsgo.ErrConnectionClosed)
}

// request sends a message and decodes the response, which may be empty.
func (c *conn) request(ctx context.Context, m *natsgo.Msg) (*response, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	defer context.AfterFunc(c.failed, cancel)()
	reply, err := c.nc.RequestMsgWithContext(ctx, m)
	switch {
	case err != nil && c.failed.Err() != nil:
		return nil, context.Cause(c.failed)
	case errors.Is(err, natsgo.ErrNoResponders):
		return nil, fmt.Errorf("JetStream does not answer on %s (is it enabled for the account, and does the stream have a leader?)", m.Subject)
	case err != nil:
		return nil, err
	}
	r := &response{}
	if len(reply.Data) > 0 {
		if err := json.Unmarshal(reply.Data, r); err != nil {
			return nil, err
		}
	}
	if r.Error != nil {
		return nil, r.Error
	}
	return r, nil
}

// streamAPI calls an operation on a stream, such as "INFO". body is JSON, or nil.
func (c *conn) streamAPI(ctx context.Context, operation, stream string, body []byte) (*response, error) {
	r, err := c.request(ctx, &natsgo.Msg{Subject: "$JS.API.STREAM." + operation + "." + stream, Data: body})
	if err != nil {
		return nil, fmt.Errorf("nats: stream %s: %w", stream, err)
	}
	return r, nil
}

// get reads the message that a JSON selector names. The result is zero if there is none.
func (c *conn) get(ctx context.Context, stream string, selector []byte) (storedMessage, error) {
	switch r, err := c.streamAPI(ctx, "MSG.GET", stream, selector); {
	case hasCode(err, codeNoMessage, codeNoStream):
		return storedMessage{}, nil
	case err != nil:
		return storedMessage{}, err
	default:
		return r.Message, nil
	}
}

func lastOn(subject string) []byte { return fmt.Appendf(nil, `{"last_by_subj":%q}`, subject) }
