package location

import (
	"bytes"
	"cmp"
	"context"
	"crypto/md5" //nolint:gosec // for the header Content-MD5, which only detects damage
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/url"
	"path"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/s3utils"

	"github.com/spacegrid/spacegrid/internal/backup/repo"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
)

const (
	defaultEndpoint = "https://s3.amazonaws.com"
	// requestTime limits a request with its retries, and responseTime the wait for an answer to begin.
	requestTime  = 2 * time.Minute
	responseTime = 20 * time.Second
	// requestTries is low, because the writer of a backup reports a failure and starts again by itself.
	requestTries = 3
	// downloadTries limits the downloads of an object whose body breaks off.
	downloadTries = 5
	// conflictTries limits the puts of an object that meet a concurrent one. The pause between them doubles from conflictPause.
	conflictTries = 8
	conflictPause = 20 * time.Millisecond
)

// errConflict is the answer to a conditional put that has met another request for its object. It has stored nothing.
var errConflict = errors.New("the storage keeps answering that another request is writing the object (repeat it)")

// s3Bucket is a repo.Bucket under a prefix of an S3 bucket.
type s3Bucket struct {
	client         minio.Core
	bucket, prefix string
	place          string
}

func endpointOf(query url.Values) (*url.URL, error) {
	u, err := url.Parse(cmp.Or(query.Get("endpoint"), defaultEndpoint))
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" || u.User != nil || strings.Trim(u.Path, "/")+u.RawQuery != "" {
		return nil, errors.New("backup: write the endpoint as https://HOST, https://HOST:PORT or http://HOST:PORT")
	}
	return u, nil
}

func checkS3(u *url.URL, query url.Values) error {
	_, err := endpointOf(query)
	switch style := query.Get("path-style"); {
	case s3utils.CheckValidBucketName(u.Host) != nil || u.Port() != "":
		return errors.New("backup: what follows s3:// is not the name of a bucket (a host goes into endpoint=https://HOST)")
	case query.Has("path-style") && style != "true" && style != "false":
		return errors.New("backup: path-style is true or false")
	case query.Has("access-key") != query.Has("secret-key"):
		return errors.New("backup: access-key and secret-key go together")
	case query.Has("credentials") && (query.Get("credentials") != "iam" || query.Has("access-key")):
		return errors.New("backup: credentials can only be iam, which takes the place of access-key and secret-key")
	}
	return err
}

func (o Opener) openS3(u *url.URL, query url.Values, secrets map[string][]byte) (*s3Bucket, error) {
	endpoint, err := endpointOf(query)
	if err != nil {
		return nil, err
	}
	options := &minio.Options{Secure: endpoint.Scheme == "https", Region: query.Get("region"), MaxRetries: requestTries}
	if options.Creds, err = o.credentials(query, secrets); err != nil {
		return nil, err
	}
	if options.Transport, err = transport(options.Secure, secrets["ca"]); err != nil {
		return nil, err
	}
	options.BucketLookup = map[string]minio.BucketLookupType{"true": minio.BucketLookupPath, "false": minio.BucketLookupDNS}[query.Get("path-style")]
	client, err := minio.New(endpoint.Host, options)
	if err != nil {
		return nil, fmt.Errorf("backup: %w", err)
	}
	b := &s3Bucket{client: minio.Core{Client: client}, bucket: u.Host, prefix: strings.Trim(path.Clean("/"+u.Path), "/")}
	b.place = endpoint.Scheme + "://" + path.Join(endpoint.Host, b.bucket, b.prefix)
	return b, nil
}

// credentials uses no chain of providers, which would fall back to a metadata service.
func (o Opener) credentials(query url.Values, secrets map[string][]byte) (*credentials.Credentials, error) {
	env := func(name string) (value string) {
		if o.Secrets.LookupEnv != nil {
			value, _ = o.Secrets.LookupEnv(name)
		}
		return value
	}
	switch {
	case query.Has("credentials"):
		return credentials.NewIAM(""), nil
	case query.Has("access-key"):
		return credentials.NewStaticV4(string(secrets["access-key"]), string(secrets["secret-key"]), ""), nil
	case env("AWS_ACCESS_KEY_ID") == "" || env("AWS_SECRET_ACCESS_KEY") == "":
		return nil, errors.New("backup: there are no credentials (set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or add access-key and secret-key to the URL)")
	}
	return credentials.NewStaticV4(env("AWS_ACCESS_KEY_ID"), env("AWS_SECRET_ACCESS_KEY"), env("AWS_SESSION_TOKEN")), nil
}

func transport(secure bool, ca []byte) (*http.Transport, error) {
	t, err := minio.DefaultTransport(secure)
	if err != nil {
		return nil, fmt.Errorf("backup: %w", err)
	}
	t.ResponseHeaderTimeout = responseTime
	if ca != nil {
		t.TLSClientConfig = &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: x509.NewCertPool()}
		if !t.TLSClientConfig.RootCAs.AppendCertsFromPEM(ca) {
			return nil, errors.New("backup: ca holds no PEM certificate")
		}
	}
	return t, nil
}

// Put accepts a name that is taken by equal content. That is an earlier try of this put, whose answer was lost. It repeats a put
// that has met a concurrent one, because either may yet win.
func (b *s3Bucket) Put(ctx context.Context, name string, data []byte) error {
	err := b.create(ctx, name, data)
	for try, pause := 1, conflictPause; errors.Is(err, errConflict) && try < conflictTries && backoff.Pause(ctx, pause); try, pause = try+1, 2*pause {
		err = b.create(ctx, name, data)
	}
	if !errors.Is(err, fs.ErrExist) {
		return err
	}
	if stored, failed := b.Get(ctx, name); failed == nil && bytes.Equal(stored, data) {
		return nil
	}
	return err
}

func (b *s3Bucket) create(ctx context.Context, name string, data []byte) error {
	ctx, cancel := context.WithTimeout(ctx, requestTime)
	defer cancel()
	// One signed checksum replaces the signatures of chunks, which not every server knows.
	options, sum := minio.PutObjectOptions{DisableContentSha256: true}, sha256.Sum256(data)
	options.SetMatchETagExcept("*")
	digest := md5.Sum(data) //nolint:gosec // a bucket with Object Lock refuses a put without Content-MD5
	_, err := b.client.PutObject(ctx, b.bucket, path.Join(b.prefix, name), bytes.NewReader(data), int64(len(data)),
		base64.StdEncoding.EncodeToString(digest[:]), hex.EncodeToString(sum[:]), options)
	return b.explain(err)
}

// Get repeats a download whose body breaks off, because the client retries only until the answer begins.
func (b *s3Bucket) Get(ctx context.Context, name string) (data []byte, err error) {
	for range downloadTries {
		var begun bool
		if data, begun, err = b.download(ctx, name); err == nil || !begun || ctx.Err() != nil {
			return data, err
		}
	}
	return nil, fmt.Errorf("the download has broken off %d times: %w", downloadTries, err)
}

func (b *s3Bucket) download(ctx context.Context, name string) (data []byte, begun bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, requestTime)
	defer cancel()
	body, _, _, err := b.client.GetObject(ctx, b.bucket, path.Join(b.prefix, name), minio.GetObjectOptions{})
	if err != nil {
		return nil, false, b.explain(err)
	}
	defer body.Close()
	data, err = io.ReadAll(io.LimitReader(body, repo.MaxObjectBytes))
	return data, true, err
}

func (b *s3Bucket) List(ctx context.Context, dir string) ([]string, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTime)
	defer cancel()
	var names []string
	for object := range b.client.ListObjectsIter(ctx, b.bucket, minio.ListObjectsOptions{Prefix: path.Join(b.prefix, dir) + "/"}) {
		if object.Err != nil {
			return nil, b.explain(object.Err)
		}
		names = append(names, path.Base(object.Key))
	}
	return names, ctx.Err() // the iterator ends silently with its context
}

func (b *s3Bucket) Delete(ctx context.Context, name string) error {
	ctx, cancel := context.WithTimeout(ctx, requestTime)
	defer cancel()
	return b.explain(b.client.RemoveObject(ctx, b.bucket, path.Join(b.prefix, name), minio.RemoveObjectOptions{}))
}

// explain names the cause of a refusal. It leaves out the server's message, which may quote the request.
func (b *s3Bucket) explain(err error) error {
	refusal, ok := errors.AsType[minio.ErrorResponse](err)
	if !ok {
		if err != nil {
			err = fmt.Errorf("the storage cannot be reached: %w (check endpoint and path-style)", err)
		}
		return err
	}
	switch refusal.Code {
	case "NoSuchKey":
		return fs.ErrNotExist
	case "PreconditionFailed":
		return fs.ErrExist
	case "ConditionalRequestConflict", "OperationAborted":
		return errConflict
	case "NoSuchBucket":
		return fmt.Errorf("there is no bucket %q (create it, or check endpoint and path-style)", b.bucket)
	case "InvalidAccessKeyId", "InvalidToken", "ExpiredToken":
		return errors.New("the access key is unknown or has expired (check the credentials)")
	case "SignatureDoesNotMatch":
		return errors.New("the secret key is wrong (check the credentials)")
	case "AccessDenied":
		return errors.New("access is denied (the key must be allowed to put, get, list and delete)")
	case "AuthorizationHeaderMalformed", "InvalidRegion", "PermanentRedirect", "IllegalLocationConstraintException":
		return fmt.Errorf("the region is wrong (set region=%.32s)", cmp.Or(refusal.Region, "REGION"))
	case "NotImplemented":
		return errors.New("the storage does not implement the request, probably the conditional put (use a storage that has If-None-Match)")
	}
	return fmt.Errorf("the storage has answered with status %d, %.64q", refusal.StatusCode, refusal.Code)
}
