package otlphttp

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"net/http"
	"net/url"
	"os"
	"strconv"
	"strings"
	"time"
)

const (
	// Each setting has two variables. The one for traces takes precedence.
	tracesPrefix  = "OTEL_EXPORTER_OTLP_TRACES_"
	generalPrefix = "OTEL_EXPORTER_OTLP_"

	// defaultTimeout is the one that OpenTelemetry specifies.
	defaultTimeout = 10 * time.Second
	// noTimeout is the meaning of 0 in a variable.
	noTimeout time.Duration = math.MaxInt64

	headerNameCharacters = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789!#$%&'*+-.^_`|~"
)

// Config says where and how spans are sent. A zero field means its default.
type Config struct {
	// URL is the complete address for traces. It is required.
	URL *url.URL
	// Header is added to every request.
	Header http.Header
	// UserAgent is sent unless Header has one.
	UserAgent string
	// JSON selects JSON instead of protobuf.
	JSON bool
	// Gzip compresses requests.
	Gzip bool
	// Timeout limits an export with all its retries. Default: 10 seconds.
	Timeout time.Duration
	// Authorities verify the collector's certificate. Default: those of the system.
	Authorities *x509.CertPool
	// Certificates identify the client. Default: none.
	Certificates []tls.Certificate
}

// ReadConfig interprets the OTEL_EXPORTER_OTLP_* variables and reads the files that they name. variable
// returns a value without surrounding spaces, or "".
//
// It fails if the protocol or the endpoint cannot work. Any other invalid value is logged and ignored, as
// OpenTelemetry specifies. The INSECURE variables have no effect, because the endpoint's scheme overrides them.
func ReadConfig(variable func(name string) string, log *slog.Logger) (Config, error) {
	env := environment{variable, log}
	protocol := cmp.Or(variable(tracesPrefix+"PROTOCOL"), variable(generalPrefix+"PROTOCOL"), "http/protobuf")
	if protocol != "http/protobuf" && protocol != "http/json" {
		return Config{}, fmt.Errorf("the protocol %q is not supported (set OTEL_EXPORTER_OTLP_TRACES_PROTOCOL to http/protobuf, and use the collector's HTTP port)", protocol)
	}
	endpoint, err := env.endpoint()
	if err != nil {
		return Config{}, err
	}
	c := Config{
		URL:          endpoint,
		JSON:         protocol == "http/json",
		Header:       setting(env, "HEADERS", env.header),
		Gzip:         setting(env, "COMPRESSION", env.compression),
		Timeout:      setting(env, "TIMEOUT", env.timeout),
		Authorities:  setting(env, "CERTIFICATE", env.authorities),
		Certificates: setting(env, "CLIENT_CERTIFICATE", env.certificates),
	}
	if endpoint.Scheme == "http" && (c.Authorities != nil || c.Certificates != nil) {
		return Config{}, errors.New("a certificate is set, but the collector's address begins with http:// (use https://, or unset the OTEL_EXPORTER_OTLP_*CERTIFICATE variables)")
	}
	return c, nil
}

// environment parses variables. It never quotes an endpoint or a header, which may contain a password.
type environment struct {
	variable func(name string) string
	log      *slog.Logger
}

// setting returns the first valid value of a setting's two variables, or else zero.
func setting[T any](env environment, suffix string, parse func(name string) (T, error)) T {
	for _, name := range []string{tracesPrefix + suffix, generalPrefix + suffix} {
		if env.variable(name) == "" {
			continue
		}
		value, err := parse(name)
		if err == nil {
			return value
		}
		env.log.Warn("an invalid setting for traces is ignored", "variable", name, "err", err)
	}
	var zero T
	return zero
}

// endpoint returns the address for traces. Only the scheme, host and path of the variable are used.
func (env environment) endpoint() (*url.URL, error) {
	complete := env.variable(tracesPrefix + "ENDPOINT")
	u, err := url.Parse(cmp.Or(complete, env.variable(generalPrefix+"ENDPOINT")))
	if err != nil || u.Hostname() == "" || u.Scheme != "http" && u.Scheme != "https" {
		return nil, errors.New("the collector's address is missing or malformed (set OTEL_EXPORTER_OTLP_ENDPOINT to a URL such as http://collector:4318)")
	}
	escaped := u.EscapedPath()
	if complete == "" {
		escaped = strings.TrimSuffix(escaped, "/") + "/v1/traces"
	}
	path, err := url.PathUnescape(escaped)
	return &url.URL{Scheme: u.Scheme, Host: u.Host, Path: path, RawPath: escaped}, err
}

// header parses a list of NAME=VALUE with percent-encoded values. It skips malformed entries.
func (env environment) header(name string) (http.Header, error) { //nolint:unparam // setting requires this signature
	header := http.Header{}
	for i, entry := range strings.Split(env.variable(name), ",") {
		key, escaped, paired := strings.Cut(entry, "=")
		key = strings.TrimSpace(key)
		value, err := url.PathUnescape(strings.TrimSpace(escaped))
		if !paired || err != nil || key == "" || strings.Trim(key, headerNameCharacters) != "" {
			env.log.Warn("a header for traces is ignored; write NAME=VALUE, with a percent-encoded value", "variable", name, "position", i+1)
			continue
		}
		header.Set(key, value)
	}
	return header, nil
}

func (env environment) compression(name string) (bool, error) {
	method := strings.ToLower(env.variable(name))
	if method != "gzip" && method != "none" {
		return false, errors.New("set it to gzip or none")
	}
	return method == "gzip", nil
}

func (env environment) timeout(name string) (time.Duration, error) {
	n, err := strconv.ParseInt(env.variable(name), 10, 64)
	if err != nil || n < 0 || n > noTimeout.Milliseconds() {
		return 0, errors.New("set it to a number of milliseconds")
	}
	return cmp.Or(time.Duration(n)*time.Millisecond, noTimeout), nil
}

func (env environment) authorities(name string) (*x509.CertPool, error) {
	text, err := os.ReadFile(env.variable(name))
	if err != nil {
		return nil, err
	}
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM(text) {
		return nil, errors.New("the file has no certificate in PEM format")
	}
	return pool, nil
}

// certificates loads a client certificate, with the key whose variable has the same prefix.
func (env environment) certificates(name string) ([]tls.Certificate, error) {
	key := strings.TrimSuffix(name, "CERTIFICATE") + "KEY"
	if env.variable(key) == "" {
		return nil, fmt.Errorf("set %s as well", key)
	}
	pair, err := tls.LoadX509KeyPair(env.variable(name), env.variable(key))
	if err != nil {
		return nil, err
	}
	return []tls.Certificate{pair}, nil
}
