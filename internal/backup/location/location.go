// Package location opens the repository that a URL names: a prefix in S3-compatible storage, or a directory.
//
// The URL has every setting of the place, so one string serves a backup's definition, a restore and the
// tools. It refers to secrets and contains none. Errors never repeat a URL or the value of a parameter,
// which might be a secret given by mistake.
package location

import (
	"errors"
	"fmt"
	"net/url"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spacegrid/spacegrid/internal/backup/repo"
	"github.com/spacegrid/spacegrid/internal/connect/broker"
)

// The parameters of a URL.
var (
	secretParameters = []string{"encryption-key", "access-key", "secret-key", "ca"}
	parameters       = map[string][]string{
		"file": {"encryption-key"},
		"s3":   {"endpoint", "region", "path-style", "ca", "access-key", "secret-key", "credentials", "encryption-key"},
	}
)

var errForm = errors.New("backup: write the URL as s3://BUCKET/PREFIX or file:///ABSOLUTE/PATH, with settings after a ?")

// Opener opens repositories for one process.
type Opener struct {
	// Secrets resolves the references in a URL. Its LookupEnv also supplies the AWS_ variables.
	Secrets broker.Secrets
	// AllowDir returns an error for a directory that may not be used. If nil, all are allowed.
	AllowDir func(path string) error
}

// Check reports what is wrong with a URL, without reading a secret or connecting.
func Check(text string) error {
	_, _, err := parse(text)
	return err
}

// Open reads the secrets of a URL and returns its repository, without connecting.
func (o Opener) Open(text string) (*repo.Repository, error) {
	u, query, err := parse(text)
	if err != nil {
		return nil, err
	}
	secrets := map[string][]byte{}
	for _, name := range secretParameters {
		if query.Has(name) {
			if secrets[name], err = o.Secrets.Load(name, broker.Secret(query.Get(name))); err != nil {
				return nil, fmt.Errorf("backup: %w", err)
			}
		}
	}
	if u.Scheme == "s3" {
		b, err := o.openS3(u, query, secrets)
		if err != nil {
			return nil, err
		}
		return repo.New(b.place, b, secrets["encryption-key"])
	}
	dir := filepath.Clean(filepath.FromSlash(u.Path))
	if o.AllowDir != nil {
		if err := o.AllowDir(dir); err != nil {
			return nil, fmt.Errorf("backup: %w", err)
		}
	}
	return repo.New(dir, directory(dir), secrets["encryption-key"])
}

func parse(text string) (*url.URL, url.Values, error) {
	u, err := url.Parse(text)
	switch {
	case err != nil || parameters[u.Scheme] == nil || u.Fragment != "":
		return nil, nil, errForm
	case u.User != nil:
		return nil, nil, errors.New("backup: the URL must not contain credentials (use access-key=env:NAME and secret-key=env:NAME)")
	case u.Scheme == "file" && (u.Host != "" || !path.IsAbs(u.Path)), u.Scheme == "s3" && u.Host == "", slices.Contains(strings.Split(u.Path, "/"), ".."):
		return nil, nil, errForm
	}
	query, err := url.ParseQuery(u.RawQuery)
	if err != nil {
		return nil, nil, errForm
	}
	for name, values := range query {
		switch {
		case !slices.Contains(parameters[u.Scheme], name):
			return nil, nil, fmt.Errorf("backup: the URL has the unknown parameter %.16q; %s:// takes %s", name, u.Scheme, strings.Join(parameters[u.Scheme], ", "))
		case len(values) > 1:
			return nil, nil, fmt.Errorf("backup: the URL has %s twice", name)
		case slices.Contains(secretParameters, name):
			if err := broker.Secret(values[0]).Check(name); err != nil {
				return nil, nil, fmt.Errorf("backup: %w", err)
			}
		}
	}
	if u.Scheme == "s3" {
		err = checkS3(u, query)
	}
	return u, query, err
}
