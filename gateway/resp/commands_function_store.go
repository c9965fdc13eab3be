package resp

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/spacegrid/spacegrid/gateway/internal/functions"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/network/access"
)

// Libraries are entries of the space access.FunctionSpace, from space.LevelEviction on. One transaction changes them together:
//
//	catalog          a functions.Catalog, as MessagePack
//	function:NAME    the digest of the function's library; NAME is in lower case
//	source:DIGEST    the source of a library
//
// A call reads the small entry of its function linearizably, so it sees every change that was acknowledged before, at any
// member. Compiled libraries are cached by digest, so the cache is never stale.

const (
	catalogKey        = "catalog"
	functionKeyPrefix = "function:"
	sourceKeyPrefix   = "source:"
	// libraryReadTries limits how often a read starts again because a library was replaced before its source was read.
	libraryReadTries = 8
)

var (
	errLibrariesDamaged = &space.Error{
		Code: space.CodeInvalid, Detail: "the entries of the space " + access.FunctionSpace + " are damaged",
		Hint: "the command had no effect; drop that space, and load the libraries again",
	}
	errLibraryReplaced = &space.Error{
		Code: space.CodeInvalid, Detail: "the source of a library was gone each time it was read",
		Hint: "the command had no effect; retry, or load the library again with REPLACE",
	}
)

// readLibraryEntry returns the value of an entry of the function space, or nil if there is none.
func (cs *connState) readLibraryEntry(key string) ([]byte, error) {
	if cs.overlay != nil && cs.functions.changed {
		e, err := cs.overlay.tx.Read(access.FunctionSpace, []byte(key))
		return e.Value, unlessAbsent(err)
	}
	defer cs.asMember()()
	def, err := cs.commands.grid.Describe(cs.ctx, access.FunctionSpace)
	if err != nil {
		return nil, unlessAbsent(err)
	}
	b := cs.commands.grid.NewBatch()
	at := b.Get(def.ID, []byte(key))
	cs.run(b)
	e, err := b.Entry(at)
	return e.Value, unlessAbsent(err)
}

// unlessAbsent returns err, unless that says that there is no such entry or space.
func unlessAbsent(err error) error {
	if isNotFound(err) || errors.Is(err, grid.ErrNoSpace) {
		return nil
	}
	return err
}

func (cs *connState) readCatalog() (catalog functions.Catalog, err error) {
	value, err := cs.readLibraryEntry(catalogKey)
	if value != nil && grid.Unmarshal(value, &catalog) != nil {
		err = errLibrariesDamaged
	}
	return catalog, err
}

// readSource returns the source of a library, or errLibraryReplaced.
func (cs *connState) readSource(digest string) ([]byte, error) {
	source, err := cs.readLibraryEntry(sourceKeyPrefix + digest)
	switch {
	case err != nil:
		return nil, err
	case source == nil:
		return nil, errLibraryReplaced
	case digestOf(source) != digest:
		return nil, errLibrariesDamaged
	}
	return source, nil
}

// whileReplaced calls read until it has found the sources that it was looking for.
func whileReplaced[T any](read func() (T, error)) (result T, err error) {
	for range libraryReadTries {
		if result, err = read(); err != errLibraryReplaced { //nolint:errorlint // errors.Is would match every error of its code
			break
		}
	}
	return result, err
}

// findFunction returns a function and its library, or nil if there is none of that name.
func (cs *connState) findFunction(name string) (s *script, f *functions.Function, err error) {
	if !functions.ValidName(name) {
		return nil, nil, nil
	}
	name = strings.ToLower(name)
	if cs.overlay != nil {
		s = cmp.Or(cs.forwarded, cs.functions.found[name])
	}
	if s == nil {
		if s, err = whileReplaced(func() (*script, error) { return cs.libraryOf(name) }); s == nil {
			return nil, nil, err
		}
	}
	if cs.overlay != nil && cs.forwarded == nil {
		if cs.functions.found == nil {
			cs.functions.found = map[string]*script{}
		}
		cs.functions.found[name] = s
	}
	return s, s.library.Find(name), nil
}

// libraryOf returns the compiled library of a function, or nil. name is in lower case.
func (cs *connState) libraryOf(name string) (*script, error) {
	digest, err := cs.readLibraryEntry(functionKeyPrefix + name)
	if digest == nil {
		return nil, err
	}
	if s := cs.commands.scripts.get(libraryMark + string(digest)); s != nil {
		return s, nil
	}
	source, err := cs.readSource(string(digest))
	if err != nil {
		return nil, err
	}
	return cs.commands.scripts.compileLibrary(source)
}

// listedLibrary is a library, with its source if that was asked for.
type listedLibrary struct {
	functions.Library
	source []byte
}

// listLibraries returns the libraries with wanted names, as they were at one moment.
func (cs *connState) listLibraries(withSources bool, wanted func(name string) bool) ([]listedLibrary, error) {
	return whileReplaced(func() (listed []listedLibrary, err error) {
		catalog, err := cs.readCatalog()
		for i := 0; i < len(catalog.Libraries) && err == nil; i++ {
			l := listedLibrary{Library: catalog.Libraries[i]}
			if !wanted(l.Name) {
				continue
			}
			if withSources {
				l.source, err = cs.readSource(l.Digest)
			}
			listed = append(listed, l)
		}
		return listed, err
	})
}

// changeCatalog changes the libraries in the transaction of the overlay. added has those that change adds.
func (cs *connState) changeCatalog(added []*script, change func(*functions.Catalog) error) error {
	if len(added) > 0 {
		if err := cs.makeFunctionSpace(); err != nil {
			return err
		}
	}
	cs.functions = functionView{changed: true}
	before, err := cs.readCatalog()
	after := before
	if err == nil {
		err = change(&after)
	}
	if err != nil {
		return err
	}
	old, entries := libraryEntries(before.Without(&after)), libraryEntries(after.Without(&before))
	switch {
	case len(old)+len(entries) == 0:
	case len(after.Libraries) == 0:
		old[catalogKey] = ""
	default:
		value, err := grid.Marshal(&after)
		if err != nil {
			return err
		}
		entries[catalogKey] = string(value)
	}
	for _, s := range added {
		entries[sourceKeyPrefix+s.library.Digest] = s.source
	}
	return cs.allOrNothing(writeDifference(cs.overlay.tx, old, entries))
}

func (cs *connState) makeFunctionSpace() error {
	if err := cs.checkLevelEviction(); err != nil {
		return err
	}
	defer cs.asMember()()
	_, err := cs.commands.grid.Describe(cs.ctx, access.FunctionSpace)
	if errors.Is(err, grid.ErrNoSpace) {
		_, err = cs.commands.grid.CreateSpace(cs.ctx, space.Definition{Name: access.FunctionSpace, Shape: space.ShapeBytes})
	}
	return err
}

// libraryEntries returns the entries of some libraries, by key. Those of the sources have no value.
func libraryEntries(catalog *functions.Catalog) map[string]string {
	entries := map[string]string{}
	for name, digest := range catalog.Digests() {
		entries[functionKeyPrefix+name] = digest
	}
	for i := range catalog.Libraries {
		entries[sourceKeyPrefix+catalog.Libraries[i].Digest] = ""
	}
	return entries
}

// writeDifference turns the old entries of the function space into the new ones.
func writeDifference(tx *grid.Tx, old, entries map[string]string) error {
	for _, key := range slices.Sorted(maps.Keys(entries)) {
		if entries[key] == old[key] {
			continue
		}
		if err := tx.Write(access.FunctionSpace, grid.Entry{Key: []byte(key), Value: []byte(entries[key]), Kind: space.KindBytes}); err != nil {
			return err
		}
	}
	for _, key := range slices.Sorted(maps.Keys(old)) {
		if _, kept := entries[key]; kept {
			continue
		}
		if _, err := tx.Delete(access.FunctionSpace, []byte(key)); err != nil {
			return err
		}
	}
	return nil
}
