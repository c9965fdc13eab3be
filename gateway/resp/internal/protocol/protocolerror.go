package protocol

import "fmt"

// ProtocolError is returned by [Reader.Next] when the input is not a valid command. The stream
// cannot be resynchronized, so the server sends Reply, unless it is empty, and closes the
// connection.
type ProtocolError struct {
	// Kind classifies the error, for metrics and for callers that branch on it.
	Kind ProtocolErrorKind
	// Reply is the text of the error reply, starting with its code and without the leading '-'. It
	// is empty if the peer does not speak RESP, where a reply would only help an attacker.
	Reply string
}

// ProtocolErrorKind says what was wrong with the bytes.
type ProtocolErrorKind uint8

const (
	// BadFraming: a length, type byte or line end violates RESP.
	BadFraming ProtocolErrorKind = iota + 1
	// BadQuotes: an inline command has unbalanced quotes.
	BadQuotes
	// TooLarge: one of the Limits was exceeded.
	TooLarge
	// Unauthenticated: a pre-authentication limit was exceeded.
	Unauthenticated
	// ForeignProtocol: the client sent HTTP or TLS to the RESP port. Without this check, a web page
	// could make a browser post commands in a request body.
	ForeignProtocol
)

func (e *ProtocolError) Error() string {
	if e.Reply == "" {
		return "resp: the client speaks another protocol (HTTP or TLS): use the matching port"
	}
	return "resp: " + e.Reply
}

func protocolError(kind ProtocolErrorKind, format string, args ...any) *ProtocolError {
	return &ProtocolError{Kind: kind, Reply: "ERR Protocol error: " + fmt.Sprintf(format, args...)}
}

var errForeignProtocol = &ProtocolError{Kind: ForeignProtocol}
