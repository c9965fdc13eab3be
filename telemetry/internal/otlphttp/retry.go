package otlphttp

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"net"
	"net/http"
	"strconv"
	"strings"
	"time"
)

const (
	// The backoff is long enough for a collector to restart. It grows by half with each attempt.
	firstBackoff = 5 * time.Second
	maxBackoff   = 30 * time.Second
	// maxRetryTime ends the retries even without a timeout, because newer spans wait behind the batch.
	maxRetryTime = time.Minute
)

// transientError is a failure after which a request may be repeated.
type transientError struct {
	cause error
	wait  time.Duration // the least delay that the collector has asked for
}

func (e transientError) Error() string { return e.cause.Error() }
func (e transientError) Unwrap() error { return e.cause }

// retry repeats attempt with exponential backoff while it returns a transientError. A jitter of 50 % keeps the
// members of a grid from retrying at the same moment.
func retry(ctx context.Context, attempt func() error) error {
	deadline := time.Now().Add(maxRetryTime)
	for backoff := firstBackoff; ; backoff = min(backoff+backoff/2, maxBackoff) {
		err := attempt()
		failure, transient := errors.AsType[transientError](err)
		if !transient || ctx.Err() != nil {
			return err
		}
		wait := max(failure.wait, backoff/2+rand.N(backoff))
		if wait > time.Until(deadline) {
			return fmt.Errorf("no time is left for a retry: %w", err)
		}
		select {
		case <-time.After(wait):
		case <-ctx.Done():
			return fmt.Errorf("%w before a retry: %w", ctx.Err(), err)
		}
	}
}

// transientStatus reports whether OTLP allows a retry after a status.
func transientStatus(status int) bool {
	return status == http.StatusTooManyRequests || status == http.StatusBadGateway ||
		status == http.StatusServiceUnavailable || status == http.StatusGatewayTimeout
}

// retryAfter returns the delay in a Retry-After header, which has seconds or a date. A malformed one asks for none.
func retryAfter(value string, now time.Time) time.Duration {
	if date, err := http.ParseTime(value); err == nil {
		return date.Sub(now)
	}
	seconds, err := strconv.ParseUint(value, 10, 64)
	if err != nil {
		return 0
	}
	return time.Duration(min(seconds, math.MaxInt32)) * time.Second
}

// transientNetworkFailure reports whether a connection timed out, could not be made or was lost. A mistake in
// the configuration, such as an unknown host or a refused certificate, is permanent. The innermost network
// operation decides, because net/http wraps it in another if there is a proxy.
func transientNetworkFailure(err error) bool {
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return true
	}
	transient := false
	for ; err != nil; err = errors.Unwrap(err) {
		if e, ok := err.(net.Error); ok && (e.Timeout() || e.Temporary()) { //nolint:errorlint,staticcheck // the loop unwraps, and a failing DNS server is reported as temporary
			return true
		}
		switch e := err.(type) { //nolint:errorlint // the loop unwraps
		case *net.DNSError, *net.AddrError:
			return false
		case *net.OpError:
			transient = e.Op == "dial" || e.Op == "read" || e.Op == "write"
			if e.Op == "socks connect" { // The reply of a SOCKS proxy is available only as text.
				transient = strings.HasSuffix(e.Error(), " unreachable") || strings.HasSuffix(e.Error(), " refused")
			}
		}
	}
	return transient
}
