package resp

import (
	"io"

	"github.com/spacegrid/spacegrid/gateway/resp/internal/protocol"
)

// Command is one request. Its field Args holds the name followed by the arguments, and is valid until
// the Reader's next call. See [protocol.Command].
type Command = protocol.Command

// Reader parses a client's bytes into commands. See [protocol.Reader].
type Reader = protocol.Reader

// Writer buffers and encodes replies. It has a method for each type of reply, such as Status, Error,
// Int, Bulk, Null and Array. See [protocol.Writer].
type Writer = protocol.Writer

// ProtocolError is a Reader's error for input that is not a valid command. See [protocol.ProtocolError].
type ProtocolError = protocol.ProtocolError

// ProtocolErrorKind says what was wrong with the bytes.
type ProtocolErrorKind = protocol.ProtocolErrorKind

// The kinds of protocol errors. Package [protocol] documents them.
const (
	BadFraming      = protocol.BadFraming
	BadQuotes       = protocol.BadQuotes
	TooLarge        = protocol.TooLarge
	Unauthenticated = protocol.Unauthenticated
	ForeignProtocol = protocol.ForeignProtocol
)

// NewWriter returns a Writer to dst that speaks RESP2.
func NewWriter(dst io.Writer) *Writer { return protocol.NewWriter(dst) }
