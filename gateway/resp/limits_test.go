package resp

import (
	"errors"
	"strings"
	"testing"
)

// Each limit of a command reaches the Reader.
func TestReaderGetsItsLimits(t *testing.T) {
	const array, inline = "*2\r\n$4\r\nECHO\r\n$12\r\nhello, world\r\n", "ECHO hello,world\r\n"
	for _, x := range []struct {
		limits        Limits
		input         string
		authenticated bool
		want          ProtocolErrorKind
	}{
		{Limits{Args: 1}, array, true, TooLarge},
		{Limits{Bulk: 11}, array, true, TooLarge},
		{Limits{Inline: 11}, inline, true, TooLarge},
		{Limits{Request: 20}, array, true, TooLarge},
		{Limits{PreAuthArgs: 1}, array, false, Unauthenticated},
		{Limits{PreAuthBulk: 20}, array, false, Unauthenticated},
	} {
		r := NewReader(strings.NewReader(x.input), x.limits)
		r.SetAuthenticated(x.authenticated)
		_, err := r.Next()
		if got, ok := errors.AsType[*ProtocolError](err); !ok || got.Kind != x.want {
			t.Errorf("%+v: got %v, want a protocol error of kind %d", x.limits, err, x.want)
		}
	}
}
