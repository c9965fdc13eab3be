package apply

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spacegrid/spacegrid/internal/encoding/yamlfile"
)

// File is a parsed apply file, with the secrets that it names.
type File struct {
	path    string
	inputs  inputs
	missing error // about the first secret that does not exist
	// sections has the sections that are present. Only those are pruned.
	sections keySet
	spaces   []*spaceSpec
	users    []*userSpec
	sinks    []*sinkSpec
	readers  []*readerSpec
	backups  []*backupSpec
	scale    []scaleSpec
}

// Load reads an apply file, and checks all that can be checked without a grid. An error that
// wraps fs.ErrNotExist means that the file is missing, or that it is valid but a secret is missing.
func Load(path string) (*File, error) {
	f := &File{path: path}
	if err := f.load(); err != nil {
		return nil, err
	}
	return f, nil
}

func (f *File) load() error {
	data, err := f.inputs.read(f.path)
	if err != nil {
		return err
	}
	root, err := yamlfile.Parse(data)
	if err == nil {
		f.sections, err = decode(root, decoders{
			"spaces":  named(&f.spaces, parseSpace),
			"users":   named(&f.users, f.parseUser),
			"sinks":   named(&f.sinks, parseSink),
			"readers": named(&f.readers, parseReader),
			"backups": named(&f.backups, parseBackup),
			"scale":   f.parseScale,
		})
	}
	if err = cmp.Or(err, f.missing); err != nil {
		return fmt.Errorf("%s: %w", f.path, err)
	}
	return nil
}

// deferMissing lets decoding continue past a secret that does not exist, so that the rest of a file
// can be checked on a machine without its secrets.
func (f *File) deferMissing(read decoder) decoder {
	return func(e yamlfile.Entry) error {
		err := read(e)
		if errors.Is(err, fs.ErrNotExist) {
			f.missing, err = cmp.Or(f.missing, err), nil
		}
		return err
	}
}

// secret reads the file that a key names, without its final line break. An error omits the path,
// because that may be the secret itself, written in the wrong place.
func (f *File) secret(path string) (string, error) {
	if !filepath.IsAbs(path) {
		path = filepath.Join(filepath.Dir(f.path), path)
	}
	data, err := f.inputs.read(path)
	if failed, ok := errors.AsType[*fs.PathError](err); ok {
		return "", fmt.Errorf("cannot read the file that it names: %w", failed.Err)
	}
	secret := strings.TrimRight(string(data), "\r\n")
	if err == nil && secret == "" {
		err = errors.New("the file that it names is empty")
	}
	return secret, err
}

// inputs records the files that were read and a digest of what they held, to detect changes.
type inputs struct {
	paths  []string
	digest [sha256.Size]byte
}

func (in *inputs) read(path string) ([]byte, error) {
	data, err := yamlfile.Read(path)
	in.paths = append(in.paths, path)
	in.digest = sha256.Sum256(fmt.Appendf(nil, "%x %t %s", in.digest, err == nil, data))
	return data, err
}

// current returns the digest that the same files have now.
func (in *inputs) current() [sha256.Size]byte {
	var now inputs
	for _, path := range in.paths {
		_, _ = now.read(path) // a failure is part of the digest
	}
	return now.digest
}

// A decoder stores the value of one key.
type decoder func(yamlfile.Entry) error

// decoders has a decoder for each key of a mapping.
type decoders map[string]decoder

// keySet has the keys that a mapping has set.
type keySet map[string]bool

func decode(e yamlfile.Entry, keys decoders) (keySet, error) {
	entries, err := e.Settings(slices.Sorted(maps.Keys(keys)))
	if err != nil {
		return nil, err
	}
	given := keySet{}
	for _, x := range entries {
		if err := keys[x.Key](x); err != nil {
			return nil, err
		}
		given[x.Key] = true
	}
	return given, nil
}

// named decodes a section that maps names to items.
func named[T any](into *[]T, parse func(yamlfile.Entry) (T, error)) decoder {
	return func(e yamlfile.Entry) error {
		entries, err := e.Named()
		for _, x := range entries {
			item, err := parse(x)
			if err != nil {
				return err
			}
			*into = append(*into, item)
		}
		return err
	}
}

// value decodes a single value.
func value[T any](into *T, parse func(string) (T, error)) decoder {
	return func(e yamlfile.Entry) error {
		text, err := e.Text()
		if err != nil {
			return err
		}
		if *into, err = parse(text); err != nil {
			return e.Errorf("%w", err)
		}
		return nil
	}
}

// list decodes a list, or a single value, by calling add for each item.
func list(add func(string) error) decoder {
	return func(e yamlfile.Entry) error {
		items, err := e.List()
		for _, item := range items {
			if err := add(item); err != nil {
				return e.Errorf("%w", err)
			}
		}
		return err
	}
}

func verbatim(text string) (string, error) { return text, nil }
