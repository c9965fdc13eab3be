//go:build proof

package sites

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/spacegrid/spacegrid/internal/backup/location"
	"github.com/spacegrid/spacegrid/internal/backup/repo"
	"github.com/spacegrid/spacegrid/internal/connect/broker"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab/labtest"
	"github.com/spacegrid/spacegrid/internal/proof/delay"
)

const (
	roundTrip     = 80 * time.Millisecond
	bucket        = "sites"
	prefix        = "shop"
	secretKey     = "test-secret-key"
	encryptionKey = "test-encryption-key-of-32-characters"
	// The access keys are the names of the sites, and these two.
	operator = "operator"
	observer = "observer"
)

var accessKeyOf = regexp.MustCompile(`Credential=(\w+)/`)

// storage is the repository that the sites share. S3 storage is behind a proxy, which tells its clients by their access keys.
type storage struct {
	*repo.Repository // for the test itself
	url, dir         string

	direct    *minio.Client
	upstream  string
	transport http.Transport
	cut       sync.Map // the access keys whose connections are broken off
	trap      atomic.Pointer[trap]
}

// trap sees each request before it reaches the storage, and again with its answer. It returns true to break the connection off.
type trap func(exchange) bool

// exchange is a request to the storage.
type exchange struct {
	who, method string
	answered    bool
	// generation is that of the log object which is put or has been read, and otherwise 0.
	generation uint64
}

func environment(accessKey string) []string {
	return []string{"AWS_ACCESS_KEY_ID=" + accessKey, "AWS_SECRET_ACCESS_KEY=" + secretKey, "BACKUP_KEY=" + encryptionKey}
}

func newDirectory(t testing.TB) *storage {
	s := &storage{dir: t.TempDir()}
	s.url = "file://" + s.dir + "/" + prefix + "?encryption-key=env:BACKUP_KEY"
	s.open(t, s.url)
	return s
}

func newS3(t testing.TB) *storage {
	if *weed == "" {
		t.Skip("run by make sites")
	}
	addr, _ := labtest.StartSeaweed(t, *weed, secretKey, operator, observer, east, west, north)
	far, err := delay.NewProxy(t.Context(), addr, roundTrip)
	must(t, err)
	t.Cleanup(far.Close)
	s := &storage{dir: t.TempDir(), upstream: far.Addr(), transport: http.Transport{DisableCompression: true, MaxIdleConnsPerHost: 64}}
	proxy := httptest.NewServer(s)
	t.Cleanup(proxy.Close)
	s.direct, err = minio.New(addr, &minio.Options{Creds: credentials.NewStaticV4(observer, secretKey, ""), MaxRetries: 1})
	must(t, err)
	await(t, "make a bucket", func(ctx context.Context) error { return s.direct.MakeBucket(ctx, bucket, minio.MakeBucketOptions{}) })
	await(t, "write an object", func(ctx context.Context) error { return s.overwrite(ctx, "first") })
	const url = "s3://" + bucket + "/" + prefix + "?region=us-east-1&encryption-key=env:BACKUP_KEY&endpoint="
	s.url = url + proxy.URL
	s.open(t, url+"http://"+addr)
	return s
}

func (s *storage) open(t testing.TB, url string) {
	var err error
	s.Repository, err = location.Opener{Secrets: broker.Secrets{LookupEnv: func(name string) (string, bool) {
		for _, pair := range environment(observer) {
			if value, ok := strings.CutPrefix(pair, name+"="); ok {
				return value, true
			}
		}
		return "", false
	}}}.Open(url)
	must(t, err)
}

// overwrite puts bytes that are no object of a backup under a name.
func (s *storage) overwrite(ctx context.Context, name string) error {
	const content = "damaged"
	_, err := s.direct.PutObject(ctx, bucket, name, strings.NewReader(content), int64(len(content)), minio.PutObjectOptions{})
	return err
}

func logName(number uint64) string {
	return fmt.Sprintf("%s/log/%09d/%03d", prefix, number/1000, number%1000)
}

// cutOff breaks off all requests of a site until heal is called.
func (s *storage) cutOff(name string) (heal func()) {
	s.cut.Store(name, true)
	return func() { s.cut.Delete(name) }
}

func (s *storage) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	x := exchange{method: r.Method}
	if found := accessKeyOf.FindStringSubmatch(r.Header.Get("Authorization")); found != nil {
		x.who = found[1]
	}
	sent, err := io.ReadAll(r.Body)
	object := sent
	if strings.HasPrefix(r.Header.Get("X-Amz-Content-Sha256"), "STREAMING") {
		object, _ = io.ReadAll(httputil.NewChunkedReader(bytes.NewReader(sent))) // the checksum of the object finds a mistake
	}
	s.pass(r, x, object, err)
	forward := r.Clone(r.Context())
	forward.RequestURI, forward.URL.Scheme, forward.URL.Host, forward.Body = "", "http", s.upstream, http.NoBody
	if len(sent) > 0 {
		forward.Body = io.NopCloser(bytes.NewReader(sent))
	}
	answer, err := s.transport.RoundTrip(forward)
	if err != nil {
		panic(http.ErrAbortHandler)
	}
	defer answer.Body.Close()
	received, err := io.ReadAll(answer.Body)
	if x.answered = true; r.Method == http.MethodGet || answer.StatusCode != http.StatusOK {
		object = received
	}
	s.pass(r, x, object, err)
	maps.Copy(w.Header(), answer.Header)
	w.WriteHeader(answer.StatusCode)
	_, _ = w.Write(received) // the client may have been killed
}

// pass breaks the connection off after an error, at a cut, or if the trap says so.
func (s *storage) pass(r *http.Request, x exchange, object []byte, err error) {
	_, cut := s.cut.Load(x.who)
	if trap := s.trap.Load(); trap != nil && !cut && err == nil {
		name := strings.TrimPrefix(r.URL.Path, "/"+bucket+"/"+prefix+"/")
		if one, err := repo.New("", oneObject{name: name, data: object}, []byte(encryptionKey)); err == nil && strings.HasPrefix(name, "log/") {
			head, _ := one.Head(r.Context()) // anything but a log object has generation 0
			x.generation = head.Primary.Generation
		}
		cut = (*trap)(x)
	}
	if cut || err != nil {
		panic(http.ErrAbortHandler)
	}
}

// oneObject is a bucket with a single log object.
type oneObject struct {
	repo.Bucket
	name string
	data []byte
}

func (o oneObject) Get(context.Context, string) ([]byte, error) { return o.data, nil }

func (o oneObject) List(_ context.Context, dir string) ([]string, error) {
	next, _, _ := strings.Cut(strings.TrimPrefix(o.name, dir+"/"), "/")
	return []string{next}, nil
}
