package otlphttp

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// fakeTransport answers without a network, so that time can be simulated.
type fakeTransport func(*http.Request) (*http.Response, error)

func (f fakeTransport) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

func newFakeClient(settings string, answer fakeTransport) *Client {
	config, _, err := configure(settings)
	c := NewClient(must(config, err))
	c.http.Transport = answer
	return c
}

func respond(status int, header, value, body string) fakeTransport {
	return func(*http.Request) (*http.Response, error) {
		w := httptest.NewRecorder()
		w.Header().Set(header, value)
		w.WriteHeader(status)
		w.WriteString(body)
		return w.Result(), nil
	}
}

func refuse(status int, delay string) fakeTransport { return respond(status, "Retry-After", delay, "") }

func fail(operation string, err error) fakeTransport {
	return func(*http.Request) (*http.Response, error) { return nil, &net.OpError{Op: operation, Err: err} }
}

func hang(r *http.Request) (*http.Response, error) {
	<-r.Context().Done()
	return nil, r.Context().Err()
}

// Only a transient failure is retried, with the same body, after the longer of the backoff and Retry-After.
func TestRetries(t *testing.T) {
	never, backoff := [2]float64{}, [2]float64{2.5, 7.5}
	for name, x := range map[string]struct {
		first   fakeTransport
		seconds [2]float64
	}{
		"400":              {refuse(400, "1"), never},
		"500":              {refuse(500, ""), never},
		"429":              {refuse(429, ""), backoff},
		"502":              {refuse(502, "soon"), backoff},
		"503":              {refuse(503, "1"), backoff},
		"504":              {refuse(504, "-20"), backoff},
		"date":             {refuse(503, "Sat, 01 Jan 2000 00:00:20 GMT"), [2]float64{20, 20}},
		"at the limit":     {refuse(429, "60"), [2]float64{60, 60}},
		"above the limit":  {refuse(429, "61"), never},
		"overflow":         {refuse(429, "9223372036854775807"), never},
		"partial success":  {respond(200, "Content-Type", protobufType, "\x0a\x02\x08\x01"), never},
		"refused":          {fail("dial", syscall.ECONNREFUSED), backoff},
		"reset":            {fail("read", syscall.ECONNRESET), backoff},
		"broken pipe":      {fail("write", syscall.EPIPE), backoff},
		"closed":           {fail("", io.EOF), backoff},
		"timeout":          {fail("", os.ErrDeadlineExceeded), backoff},
		"DNS is down":      {fail("dial", &net.DNSError{IsTemporary: true}), backoff},
		"unknown host":     {fail("dial", &net.DNSError{IsNotFound: true}), never},
		"invalid port":     {fail("dial", &net.AddrError{}), never},
		"TLS alert":        {fail("remote error", errors.New("bad certificate")), never},
		"proxy is down":    {fail("proxyconnect", &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}), backoff},
		"SOCKS, no route":  {fail("socks connect", errors.New("unknown error host unreachable")), backoff},
		"SOCKS, bad login": {fail("socks connect", errors.New("username/password authentication failed")), never},
	} {
		synctest.Test(t, func(t *testing.T) {
			var bodies []string
			began := time.Now()
			err := newFakeClient("TIMEOUT=0", func(r *http.Request) (*http.Response, error) {
				if bodies = append(bodies, string(must(io.ReadAll(r.Body)))); len(bodies) == 1 {
					return x.first(r)
				}
				return httptest.NewRecorder().Result(), nil
			}).UploadTraces(t.Context(), batch)
			took := time.Since(began).Seconds()
			if (err != nil) != (x.seconds == never) || took < x.seconds[0] || took > x.seconds[1] || bodies[0] != bodies[len(bodies)-1] {
				t.Errorf("%s: %v after %v seconds and the requests %q", name, err, took, bodies)
			}
		})
	}
}

// The backoff grows, and the retries end within a minute even without a timeout.
func TestRetriesEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		attempts, began := 0, time.Now()
		err := retry(t.Context(), func() error {
			attempts++
			return transientError{cause: io.EOF}
		})
		if took := time.Since(began); !errors.Is(err, io.EOF) || attempts < 4 || attempts > 7 || took > time.Minute {
			t.Errorf("%v after %d attempts in %v", err, attempts, took)
		}
	})
}

// The timeout and the caller's context end both a request and the wait for a retry.
func TestTimeout(t *testing.T) {
	const caller = 30 * time.Second
	for settings, want := range map[string]time.Duration{
		"":                                10 * time.Second,
		"TIMEOUT=250":                     250 * time.Millisecond,
		"TIMEOUT=250;TRACES_TIMEOUT=1000": time.Second,
		"TIMEOUT=250;TRACES_TIMEOUT=0":    caller,
		"TIMEOUT=1000;TRACES_TIMEOUT=5s":  time.Second,
		"TIMEOUT=-1":                      10 * time.Second,
		"TIMEOUT=9223372036855":           10 * time.Second,
	} {
		for _, answer := range []fakeTransport{hang, refuse(503, "50")} {
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithTimeout(t.Context(), caller)
				defer cancel()
				began := time.Now()
				err := newFakeClient(settings, answer).UploadTraces(ctx, batch)
				if took := time.Since(began); !errors.Is(err, context.DeadlineExceeded) || took != want {
					t.Errorf("%s: %v after %v, want %v", settings, err, took, want)
				}
			})
		}
	}
}

// Stop ends a request, the wait for a retry and later exports at once.
func TestStop(t *testing.T) {
	for _, answer := range []fakeTransport{hang, refuse(503, "")} {
		synctest.Test(t, func(t *testing.T) {
			c, began := newFakeClient("", answer), time.Now()
			defer c.Stop(t.Context())
			time.AfterFunc(time.Second, func() { c.Stop(t.Context()) })
			for range 2 {
				if err := c.UploadTraces(t.Context(), batch); !errors.Is(err, context.Canceled) || time.Since(began) != time.Second {
					t.Errorf("%v after %v", err, time.Since(began))
				}
			}
		})
	}
}
