package otlphttp

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"maps"
	"net"
	"net/http"
	"time"

	tracepb "go.opentelemetry.io/proto/otlp/trace/v1"
)

// The limits of a connection are those of http.DefaultTransport, which is not used because a program may replace it.
const (
	dialTimeout      = 30 * time.Second
	keepAlive        = 30 * time.Second
	handshakeTimeout = 10 * time.Second
	idleTimeout      = 90 * time.Second
)

// Client implements otlptrace.Client. It is safe for concurrent use, and uses the proxy that HTTP_PROXY,
// HTTPS_PROXY and NO_PROXY select.
type Client struct {
	config  Config
	header  http.Header
	http    http.Client
	stop    context.CancelFunc
	stopped context.Context
}

// NewClient returns a client, which connects at its first export.
func NewClient(config Config) *Client {
	c := &Client{config: config, header: http.Header{"User-Agent": {config.UserAgent}}}
	c.stopped, c.stop = context.WithCancel(context.Background())
	maps.Copy(c.header, config.Header)
	c.header.Set("Content-Type", protobufType)
	if config.JSON {
		c.header.Set("Content-Type", jsonType)
	}
	if config.Gzip {
		c.header.Set("Content-Encoding", "gzip")
	}
	dialer := net.Dialer{Timeout: dialTimeout, KeepAlive: keepAlive}
	c.http.Transport = &http.Transport{
		Proxy:               http.ProxyFromEnvironment,
		DialContext:         dialer.DialContext,
		TLSClientConfig:     &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: config.Authorities, Certificates: config.Certificates},
		TLSHandshakeTimeout: handshakeTimeout,
		IdleConnTimeout:     idleTimeout,
		ForceAttemptHTTP2:   true,
	}
	return c
}

// Start does nothing.
func (*Client) Start(context.Context) error { return nil }

// UploadTraces sends a batch. It blocks until the collector has taken or refused it, the timeout has passed,
// ctx ends or the client stops. A response that reports a partial success is an error, and is not retried.
func (c *Client) UploadTraces(ctx context.Context, spans []*tracepb.ResourceSpans) error {
	if err := c.stopped.Err(); err != nil {
		return fmt.Errorf("otlphttp: the client has stopped: %w", err)
	}
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(c.config.Timeout, defaultTimeout))
	defer cancel()
	defer context.AfterFunc(c.stopped, cancel)()
	body, err := encodeRequest(spans, c.config)
	if err != nil {
		return fmt.Errorf("otlphttp: encode spans: %w", err)
	}
	if err := retry(ctx, func() error { return c.post(ctx, body) }); err != nil {
		return fmt.Errorf("otlphttp: send spans: %w", err)
	}
	return nil
}

// post makes one attempt. It returns a transientError if another may succeed.
func (c *Client) post(ctx context.Context, body []byte) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, c.config.URL.String(), bytes.NewReader(body))
	if err != nil {
		return err
	}
	request.Header = c.header.Clone()
	response, err := c.http.Do(request) //nolint:gosec // the operator chooses the collector
	if err != nil {
		if transientNetworkFailure(err) {
			return transientError{cause: err}
		}
		return err
	}
	defer response.Body.Close()
	answer, err := readBody(response)
	if err != nil {
		return fmt.Errorf("read the response with status %d: %w", response.StatusCode, err)
	}
	if response.StatusCode/100 == 2 {
		return checkAccepted(response.Header.Get("Content-Type"), answer)
	}
	err = fmt.Errorf("%s answers with status %d: %s", c.config.URL, response.StatusCode, quote(string(answer)))
	if transientStatus(response.StatusCode) {
		return transientError{cause: err, wait: retryAfter(response.Header.Get("Retry-After"), time.Now())}
	}
	return err
}

// Stop makes current and later exports fail, and closes idle connections. It does not block, and is safe to call twice.
func (c *Client) Stop(context.Context) error {
	c.stop()
	c.http.CloseIdleConnections()
	return nil
}
