package location

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/internal/connect/broker"
)

const secret = "hunter2"

var opener = Opener{Secrets: broker.Secrets{LookupEnv: func(name string) (string, bool) { return secret, name == "KEY" }}}

// A mistake in a URL is named before anything connects, and a secret that was put there is not repeated.
func TestMistakes(t *testing.T) {
	empty := Opener{}
	for url, want := range map[string]string{
		"/backup":                                    "write the URL as",
		"file://backup/shop":                         "write the URL as",
		"file:///a/../b":                             "write the URL as",
		"s3://id:hunter2/x@bucket/shop":              "write the URL as",
		"s3://id:hunter2@bucket/shop":                "must not contain credentials",
		"s3://127.0.0.1:9000/bucket":                 "not the name of a bucket",
		"s3://bucket?regoin=x":                       `unknown parameter "regoin"`,
		"s3://bucket?region=a&region=b":              "region twice",
		"s3://bucket?endpoint=127.0.0.1:1":           "write the endpoint",
		"s3://bucket?access-key=env:A":               "go together",
		"s3://bucket?credentials=hunter2":            "can only be iam",
		"file:///backup?encryption-key=hunter2":      "env:NAME or file:path",
		"file:///backup?encryption-key=env:ABSENT":   "env:ABSENT is empty or not set",
		"s3://bucket?endpoint=http://127.0.0.1:1":    "there are no credentials",
		"s3://bucket?endpoint=http://a:hunter2@host": "write the endpoint",
	} {
		if _, err := empty.Open(url); !strings.Contains(fmt.Sprint(err), want) || strings.Contains(fmt.Sprint(err), secret) {
			t.Errorf("%s: %v, want %q", url, err, want)
		}
	}
	if _, err := opener.Open("file:///backup?encryption-key=env:KEY"); !strings.Contains(fmt.Sprint(err), "at least 32 characters") {
		t.Errorf("a short key: %v", err)
	}
}

// A probe names why a server cannot hold a backup, and does not repeat what the server quotes.
func TestRefusalsOfS3(t *testing.T) {
	for code, want := range map[string]string{
		"InvalidAccessKeyId":           "the access key is unknown",
		"SignatureDoesNotMatch":        "the secret key is wrong",
		"NoSuchBucket":                 `there is no bucket "bucket"`,
		"AuthorizationHeaderMalformed": "set region=there",
		"":                             "has no conditional put",
	} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if code != "" {
				w.WriteHeader(http.StatusBadRequest)
				fmt.Fprintf(w, "<Error><Code>%s</Code><Message>%s</Message><Region>there</Region></Error>", code, secret)
			} else if r.Method == http.MethodDelete {
				w.WriteHeader(http.StatusNoContent)
			}
		}))
		r, err := opener.Open("s3://bucket/shop?region=here&access-key=env:KEY&secret-key=env:KEY&endpoint=" + server.URL)
		if err == nil {
			err = r.Probe(t.Context(), func(string) error { return nil })
		}
		if server.Close(); !strings.Contains(fmt.Sprint(err), want) || strings.Contains(fmt.Sprint(err), secret) {
			t.Errorf("%s: %v, want %q", code, err, want)
		}
	}
}

// faultyS3 is a bucket with Object Lock. It answers the first put of each object with an error after storing it, and breaks
// off its first download.
type faultyS3 struct {
	mu      sync.Mutex
	objects map[string][]byte
	read    map[string]bool
}

func (s *faultyS3) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.mu.Lock()
	defer s.mu.Unlock()
	refuse := func(status int, code string) {
		w.WriteHeader(status)
		fmt.Fprintf(w, "<Error><Code>%s</Code></Error>", code)
	}
	stored, exists := s.objects[r.URL.Path]
	switch {
	case r.Method == http.MethodGet:
		w.Header().Set("Last-Modified", time.Now().UTC().Format(http.TimeFormat))
		w.Header().Set("Content-Length", strconv.Itoa(len(stored)))
		if !s.read[r.URL.Path] {
			s.read[r.URL.Path], stored = true, stored[:len(stored)/2]
		}
		_, _ = w.Write(stored)
	case r.Header.Get("Content-MD5") == "":
		refuse(http.StatusBadRequest, "InvalidRequest")
	case exists:
		refuse(http.StatusPreconditionFailed, "PreconditionFailed")
	default:
		s.objects[r.URL.Path], _ = io.ReadAll(r.Body)
		refuse(http.StatusInternalServerError, "InternalError")
	}
}

// A put whose answer is lost succeeds, one of other content does not, and a download that breaks off is repeated.
func TestPassingFaultsOfS3(t *testing.T) {
	mock := &faultyS3{objects: map[string][]byte{"/bucket/old": []byte("stored before")}, read: map[string]bool{}}
	server := httptest.NewServer(mock)
	defer server.Close()
	u, query, err := parse("s3://bucket?region=here&access-key=env:KEY&secret-key=env:KEY&endpoint=" + server.URL)
	if err != nil {
		t.Fatal(err)
	}
	b, err := opener.openS3(u, query, map[string][]byte{"access-key": []byte(secret), "secret-key": []byte(secret)})
	if err != nil {
		t.Fatal(err)
	}
	if data, err := b.Get(t.Context(), "old"); err != nil || string(data) != "stored before" {
		t.Errorf("the download: %q, %v", data, err)
	}
	if err := b.Put(t.Context(), "new", []byte("first")); err != nil {
		t.Errorf("the first put: %v", err)
	}
	if err := b.Put(t.Context(), "new", []byte("second")); !errors.Is(err, fs.ErrExist) {
		t.Errorf("a put of other content: %v", err)
	}
}

// A directory refuses to overwrite an object, and does not pass for empty when it is absent.
func TestDirectory(t *testing.T) {
	d, ctx := directory(t.TempDir()+"/shop"), t.Context()
	if _, err := d.List(ctx, "log"); err == nil {
		t.Error("an absent directory was listed")
	}
	if err := d.Put(ctx, "log/1", []byte("first")); err != nil {
		t.Fatal(err)
	}
	if err := d.Put(ctx, "log/1", []byte("second")); !errors.Is(err, fs.ErrExist) {
		t.Errorf("the second put: %v", err)
	}
	b, err := d.Get(ctx, "log/1")
	if names, _ := d.List(ctx, "log"); err != nil || string(b) != "first" || len(names) != 1 {
		t.Errorf("%q among %q: %v", b, names, err)
	}
}
