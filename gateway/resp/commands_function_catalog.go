package resp

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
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
// Each change rewrites the catalog. So from space.LevelSharedCalls on, one with more than maxPlainLibraries is indexed
// instead, until it is empty. Loading or deleting a library then costs the same however many there are:
//
//	catalog          the text totalsFormat, which earlier programs refuse to read
//	slot:N           a functions.Library, as MessagePack; N counts from 0 without gaps, so that they can be listed
//	library:NAME     the key of the library's slot

const (
	catalogKey        = "catalog"
	slotKeyPrefix     = "slot:"
	libraryKeyPrefix  = "library:"
	functionKeyPrefix = "function:"
	sourceKeyPrefix   = "source:"
	indexedMark       = "indexed"
	totalsFormat      = indexedMark + " %d libraries, %d functions, %d bytes"
	maxPlainLibraries = 32
)

// libraryReader reads the function space.
type libraryReader interface {
	// readLibraryEntry returns the value of an entry, or nil if there is none.
	readLibraryEntry(key string) ([]byte, error)
	// readIndex returns the libraries of an indexed catalog at one moment, or errLibraryReplaced.
	readIndex() (functions.Catalog, error)
}

// storedCatalog is the entry under catalogKey.
type storedCatalog struct {
	indexed bool
	plain   functions.Catalog // unless indexed
	totals  functions.Totals  // if indexed
	slots   int
}

func readStoredCatalog(r libraryReader) (c storedCatalog, err error) {
	value, err := r.readLibraryEntry(catalogKey)
	if value == nil {
		return c, err
	}
	c.indexed = bytes.HasPrefix(value, []byte(indexedMark))
	if c.indexed {
		_, err = fmt.Sscanf(string(value), totalsFormat, &c.slots, &c.totals.Functions, &c.totals.Bytes)
	} else {
		err = grid.Unmarshal(value, &c.plain)
	}
	if err != nil {
		return c, errLibrariesDamaged
	}
	return c, nil
}

// all returns the libraries, or errLibraryReplaced.
func (c *storedCatalog) all(r libraryReader) (functions.Catalog, error) {
	if c.indexed {
		return r.readIndex()
	}
	return c.plain, nil
}

func slotKey(n int) string { return slotKeyPrefix + strconv.Itoa(n) }

// libraryTx changes the libraries in a transaction. A *functions.RefusedError means that it has written nothing.
type libraryTx struct {
	tx    *grid.Tx
	level space.Level
}

func (t libraryTx) readLibraryEntry(key string) ([]byte, error) {
	e, err := t.tx.Read(access.FunctionSpace, []byte(key))
	return e.Value, unlessAbsent(err)
}

func (t libraryTx) readIndex() (catalog functions.Catalog, err error) {
	stored, err := readStoredCatalog(t)
	if err != nil || !stored.indexed {
		return stored.plain, err
	}
	for n := range stored.slots {
		l, err := t.readSlot(slotKey(n))
		if err != nil {
			return functions.Catalog{}, err
		}
		catalog.Libraries = append(catalog.Libraries, l)
	}
	slices.SortFunc(catalog.Libraries, func(a, b functions.Library) int { return strings.Compare(a.Name, b.Name) })
	return catalog, nil
}

func (t libraryTx) readSlot(key string) (l functions.Library, err error) {
	value, err := t.readLibraryEntry(key)
	switch {
	case value == nil:
		return l, cmp.Or[error](err, errLibraryReplaced)
	case grid.Unmarshal(value, &l) != nil:
		return l, errLibrariesDamaged
	}
	return l, nil
}

// load adds a library. With replace, it takes the place of one of the same name.
func (t libraryTx) load(s *script, replace bool) error {
	stored, err := readStoredCatalog(t)
	if err != nil {
		return err
	}
	if !stored.indexed {
		return t.rewrite(&stored, []*script{s}, func(c *functions.Catalog) error { return c.Add(*s.library, replace) })
	}
	old, err := t.lookUp(s.library.Name)
	if err != nil {
		return err
	}
	owners := map[string]string{}
	for _, f := range s.library.Functions {
		digest, err := t.readLibraryEntry(functionKeyPrefix + strings.ToLower(f.Name))
		if err != nil {
			return err
		}
		owners[strings.ToLower(f.Name)] = string(digest)
	}
	if err := stored.totals.Admit(s.library, &old, replace, owners); err != nil {
		return err
	}
	added := functions.Catalog{Libraries: []functions.Library{*s.library}}
	return t.writeIndexed(&stored, old.Without(&added), added.Without(&old), []*script{s})
}

// remove removes a library.
func (t libraryTx) remove(name string) error {
	stored, err := readStoredCatalog(t)
	if err != nil {
		return err
	}
	if !stored.indexed {
		return t.rewrite(&stored, nil, func(c *functions.Catalog) error { return c.Remove(name) })
	}
	old, err := t.lookUp(name)
	if err != nil {
		return err
	}
	left := old
	if err := left.Remove(name); err != nil {
		return err
	}
	return t.writeIndexed(&stored, &old, &left, nil)
}

// lookUp returns a catalog with the indexed library of a name, or an empty one.
func (t libraryTx) lookUp(name string) (functions.Catalog, error) {
	if !functions.ValidName(name) {
		return functions.Catalog{}, nil
	}
	slot, err := t.readLibraryEntry(libraryKeyPrefix + name)
	if slot == nil {
		return functions.Catalog{}, err
	}
	l, err := t.readSlot(string(slot))
	return functions.Catalog{Libraries: []functions.Library{l}}, err
}

// change applies any change to the whole catalog. sources has the libraries that it adds.
func (t libraryTx) change(sources []*script, change func(*functions.Catalog) error) error {
	stored, err := readStoredCatalog(t)
	if err != nil {
		return err
	}
	return t.rewrite(&stored, sources, change)
}

func (t libraryTx) rewrite(stored *storedCatalog, sources []*script, change func(*functions.Catalog) error) error {
	before, err := stored.all(t)
	after := before
	if err == nil {
		err = change(&after)
	}
	if err != nil {
		return err
	}
	removed, added := before.Without(&after), after.Without(&before)
	if stored.indexed {
		return t.writeIndexed(stored, removed, added, sources)
	}
	if err := t.writeEntries(removed, added, sources); err != nil || len(removed.Libraries)+len(added.Libraries) == 0 {
		return err
	}
	switch {
	case len(after.Libraries) == 0:
		return t.delete(catalogKey)
	case len(after.Libraries) > maxPlainLibraries && t.level >= space.LevelSharedCalls:
		return t.writeIndex(&storedCatalog{}, &functions.Catalog{}, &after)
	}
	value, err := grid.Marshal(&after)
	if err != nil {
		return err
	}
	return t.write(catalogKey, value)
}

func (t libraryTx) writeIndexed(before *storedCatalog, removed, added *functions.Catalog, sources []*script) error {
	if err := t.writeEntries(removed, added, sources); err != nil || len(removed.Libraries)+len(added.Libraries) == 0 {
		return err
	}
	return t.writeIndex(before, removed, added)
}

// writeIndex updates the slots and the totals.
func (t libraryTx) writeIndex(before *storedCatalog, removed, added *functions.Catalog) error {
	slots := before.slots
	for i := range removed.Libraries {
		slots--
		if err := t.freeSlot(removed.Libraries[i].Name, slotKey(slots)); err != nil {
			return err
		}
	}
	for i := range added.Libraries {
		if err := t.writeSlot(slotKey(slots), &added.Libraries[i]); err != nil {
			return err
		}
		slots++
	}
	if slots == 0 {
		return t.delete(catalogKey)
	}
	totals := before.totals.After(removed, added)
	return t.write(catalogKey, fmt.Appendf(nil, totalsFormat, slots, totals.Functions, totals.Bytes))
}

// freeSlot removes a library from the index, and moves that of the last slot into its place.
func (t libraryTx) freeSlot(name, last string) error {
	slot, err := t.readLibraryEntry(libraryKeyPrefix + name)
	if slot == nil {
		return cmp.Or[error](err, errLibraryReplaced)
	}
	if string(slot) != last {
		moved, err := t.readSlot(last)
		if err == nil {
			err = t.writeSlot(string(slot), &moved)
		}
		if err != nil {
			return err
		}
	}
	return cmp.Or(t.delete(last), t.delete(libraryKeyPrefix+name))
}

func (t libraryTx) writeSlot(key string, l *functions.Library) error {
	value, err := grid.Marshal(l)
	if err != nil {
		return err
	}
	return cmp.Or(t.write(key, value), t.write(libraryKeyPrefix+l.Name, []byte(key)))
}

// writeEntries updates the entries of functions and sources.
func (t libraryTx) writeEntries(removed, added *functions.Catalog, sources []*script) error {
	old, entries := libraryEntries(removed), libraryEntries(added)
	for _, s := range sources {
		entries[sourceKeyPrefix+s.library.Digest] = s.source
	}
	for _, key := range slices.Sorted(maps.Keys(entries)) {
		if entries[key] == old[key] {
			continue
		}
		if err := t.write(key, []byte(entries[key])); err != nil {
			return err
		}
	}
	for _, key := range slices.Sorted(maps.Keys(old)) {
		if _, kept := entries[key]; kept {
			continue
		}
		if err := t.delete(key); err != nil {
			return err
		}
	}
	return nil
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

func (t libraryTx) write(key string, value []byte) error {
	return t.tx.Write(access.FunctionSpace, grid.Entry{Key: []byte(key), Value: value, Kind: space.KindBytes})
}

func (t libraryTx) delete(key string) error {
	_, err := t.tx.Delete(access.FunctionSpace, []byte(key))
	return err
}
