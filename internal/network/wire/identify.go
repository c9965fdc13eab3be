package wire

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"
)

// identifyTime bounds the wait for the answer of one address.
const identifyTime = 2 * time.Second

// identifyLine is harmless to Redis, a bad request to HTTP, and as long as a preface, so that a
// member hangs up at once. The other two leave a real preface unanswered: it has no end of line.
const identifyLine = "PING spacegrid\r\n"

// WrongPortError says that something else than a member's listener answers at an address.
type WrongPortError struct {
	Addr   string
	Speaks string // such as "HTTP"
}

func (e *WrongPortError) Error() string {
	return fmt.Sprintf("%s speaks %s and is not the port for members", e.Addr, e.Speaks)
}

// Identify returns a *WrongPortError if addr answers in another protocol, and a *RejectedError if
// it does not let this dialer in. Nil proves nothing:
// nobody may listen there, or somebody who keeps silent. It blocks for up to two seconds.
func Identify(ctx context.Context, dial Dialer, addr string) error {
	answer, err := firstBytes(ctx, dial, addr)
	switch rejected, is := errors.AsType[*RejectedError](err); {
	case is:
		return rejected
	case answer == OnlyTLS:
		return &RejectedError{addr, ErrOnlyTLS}
	case answer == "", answer == portFull:
		return nil
	case answer == "HTTP":
		return &WrongPortError{addr, "HTTP"}
	case answer[0] == '$' || answer[0] == '-':
		return &WrongPortError{addr, "the Redis protocol"}
	}
	return &WrongPortError{addr, "another protocol"}
}

// firstBytes returns how the answer to identifyLine begins, "" if there is none.
func firstBytes(ctx context.Context, dial Dialer, addr string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, identifyTime)
	defer cancel()
	nc, err := dial(ctx, addr)
	if err != nil {
		return "", err
	}
	defer nc.Close()
	stop := context.AfterFunc(ctx, func() { nc.Close() })
	defer stop()
	if _, err := io.WriteString(nc, identifyLine); err != nil {
		return "", err
	}
	var answer [4]byte
	n, _ := io.ReadFull(nc, answer[:])
	return string(answer[:n]), nil
}
