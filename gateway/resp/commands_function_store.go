package resp

import (
	"cmp"
	"context"
	"errors"
	"strings"

	"github.com/spacegrid/spacegrid/gateway/internal/functions"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/admin/engine"
	"github.com/spacegrid/spacegrid/internal/network/access"
)

// Libraries are stored as commands_function_catalog.go describes.
//
// A call reads the small entry of its function linearizably, so it sees every change that was acknowledged before, at any
// member. Compiled libraries are cached by digest, so the cache is never stale.

// libraryReadTries limits how often a read starts again because a library was replaced before its source was read.
const libraryReadTries = 8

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

// readLibraryEntry implements libraryReader.
func (cs *connState) readLibraryEntry(key string) ([]byte, error) {
	if cs.overlay != nil && cs.functions.changed {
		return libraryTx{tx: cs.overlay.tx}.readLibraryEntry(key)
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

// readIndex implements libraryReader.
func (cs *connState) readIndex() (catalog functions.Catalog, err error) {
	if cs.overlay != nil && cs.functions.changed {
		return libraryTx{tx: cs.overlay.tx}.readIndex()
	}
	defer cs.asMember()()
	err = cs.commands.grid.Transact(cs.ctx, func(tx *grid.Tx) (err error) {
		catalog, err = libraryTx{tx: tx}.readIndex()
		return err
	})
	return catalog, err
}

// unlessAbsent returns err, unless that says that there is no such entry or space.
func unlessAbsent(err error) error {
	if isNotFound(err) || errors.Is(err, grid.ErrNoSpace) {
		return nil
	}
	return err
}

// readCatalog returns all libraries, or errLibraryReplaced.
func readCatalog(r libraryReader) (functions.Catalog, error) {
	stored, err := readStoredCatalog(r)
	if err != nil {
		return functions.Catalog{}, err
	}
	return stored.all(r)
}

// readSource returns the source of a library, or errLibraryReplaced.
func readSource(r libraryReader, digest string) ([]byte, error) {
	source, err := r.readLibraryEntry(sourceKeyPrefix + digest)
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
	source, err := readSource(cs, string(digest))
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
func listLibraries(r libraryReader, withSources bool, wanted func(name string) bool) ([]listedLibrary, error) {
	return whileReplaced(func() (listed []listedLibrary, err error) {
		catalog, err := readCatalog(r)
		for i := 0; i < len(catalog.Libraries) && err == nil; i++ {
			l := listedLibrary{Library: catalog.Libraries[i]}
			if !wanted(l.Name) {
				continue
			}
			if withSources {
				l.source, err = readSource(r, l.Digest)
			}
			listed = append(listed, l)
		}
		return listed, err
	})
}

func sourcesOf(libraries []listedLibrary) [][]byte {
	sources := make([][]byte, len(libraries))
	for i := range libraries {
		sources[i] = libraries[i].source
	}
	return sources
}

// changeLibraries changes the libraries in the transaction of the overlay. adds says whether change may add any.
func (cs *connState) changeLibraries(adds bool, change func(libraryTx) error) error {
	g := cs.commands.grid
	if adds {
		back := cs.asMember()
		err := makeFunctionSpace(cs.ctx, g)
		if back(); err != nil {
			return err
		}
	}
	cs.functions = functionView{changed: true}
	err := change(libraryTx{cs.overlay.tx, engine.Router(g).State().Level})
	if _, refused := errors.AsType[*functions.RefusedError](err); refused {
		return err // nothing was written
	}
	return cs.allOrNothing(err)
}

func makeFunctionSpace(ctx context.Context, g *grid.Grid) error {
	if engine.Router(g).State().Level < space.LevelEviction {
		return errBelowLevelEviction
	}
	_, err := g.Describe(ctx, access.FunctionSpace)
	if errors.Is(err, grid.ErrNoSpace) {
		_, err = g.CreateSpace(ctx, space.Definition{Name: access.FunctionSpace, Shape: space.ShapeBytes})
	}
	return err
}
