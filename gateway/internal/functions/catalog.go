package functions

import (
	"fmt"
	"slices"
	"strings"
)

// Limits. They let one transaction replace all libraries.
const (
	// MaxFunctions limits the functions of all libraries together, and MaxSourceBytes their sources.
	MaxFunctions   = 1024
	MaxSourceBytes = 4 << 20
	// maxNameBytes limits the name of a library or a function, and maxDescriptionBytes a description. So a catalog fits
	// into one entry.
	maxNameBytes        = 128
	maxDescriptionBytes = 512
)

// RefusedError says why a library or a change of the catalog is not accepted.
type RefusedError struct{ Reason string }

func (e *RefusedError) Error() string { return "functions: " + e.Reason }

func refusef(format string, args ...any) error { return &RefusedError{fmt.Sprintf(format, args...)} }

// Function describes a registered function. The names of its fields, and those of Library and Catalog, are stored.
type Function struct {
	Name        string
	Description string
	Flags       []string
}

// NoWrites reports whether the function has declared that it only reads.
func (f *Function) NoWrites() bool { return slices.Contains(f.Flags, flagNoWrites) }

// Library describes a library.
type Library struct {
	Name      string
	Digest    string // identifies its source
	Bytes     int    // of its source
	Functions []Function
}

// Find returns the function of a name in any case, or nil.
func (l *Library) Find(name string) *Function {
	if i := slices.IndexFunc(l.Functions, func(f Function) bool { return strings.EqualFold(f.Name, name) }); i >= 0 {
		return &l.Functions[i]
	}
	return nil
}

// Catalog lists libraries in order of name. No two functions in it have the same name, whatever its case. Its methods
// never modify a slice that it has held, so a copy keeps the earlier state. Their errors are of type *[RefusedError],
// and leave it unchanged.
type Catalog struct{ Libraries []Library }

// Add adds a library. With replace, it takes the place of one of the same name.
func (c *Catalog) Add(l Library, replace bool) error {
	next := *c
	_ = next.Remove(l.Name) // there may be none
	if err := (Totals{}).After(&Catalog{}, c).Admit(&l, c.Without(&next), replace, c.Digests()); err != nil {
		return err
	}
	at, _ := next.search(l.Name)
	c.Libraries = slices.Concat(next.Libraries[:at], []Library{l}, next.Libraries[at:])
	return nil
}

// Merge adds all libraries of another catalog. With replace, they take the place of those of the same names.
func (c *Catalog) Merge(other *Catalog, replace bool) error {
	next := *c
	for i := range other.Libraries { // first, so that a function can move from one of them to another
		if name := other.Libraries[i].Name; next.Remove(name) == nil && !replace {
			return refusef("Library %s already exists", name)
		}
	}
	for _, l := range other.Libraries {
		if err := next.Add(l, false); err != nil {
			return err
		}
	}
	*c = next
	return nil
}

// Remove removes a library.
func (c *Catalog) Remove(name string) error {
	at, found := c.search(name)
	if !found {
		return refusef("Library not found")
	}
	c.Libraries = slices.Concat(c.Libraries[:at], c.Libraries[at+1:])
	return nil
}

// Without returns the libraries that another catalog lacks, or has with another source.
func (c *Catalog) Without(other *Catalog) *Catalog {
	var rest Catalog
	others := other.Libraries
	for _, l := range c.Libraries {
		for len(others) > 0 && others[0].Name < l.Name {
			others = others[1:]
		}
		if len(others) == 0 || others[0].Digest != l.Digest {
			rest.Libraries = append(rest.Libraries, l)
		}
	}
	return &rest
}

func (c *Catalog) search(name string) (at int, found bool) {
	return slices.BinarySearchFunc(c.Libraries, name, func(l Library, name string) int { return strings.Compare(l.Name, name) })
}

// Digests maps the name of each function, in lower case, to the digest of its library.
func (c *Catalog) Digests() map[string]string {
	digests := map[string]string{}
	for _, l := range c.Libraries {
		for _, f := range l.Functions {
			digests[strings.ToLower(f.Name)] = l.Digest
		}
	}
	return digests
}

// Totals are what the libraries of a catalog count against the limits.
type Totals struct{ Functions, Bytes int }

// After returns the totals after a change.
func (t Totals) After(removed, added *Catalog) Totals {
	for _, l := range removed.Libraries {
		t.Functions, t.Bytes = t.Functions-len(l.Functions), t.Bytes-l.Bytes
	}
	for _, l := range added.Libraries {
		t.Functions, t.Bytes = t.Functions+len(l.Functions), t.Bytes+l.Bytes
	}
	return t
}

// Admit decides as [Catalog.Add] does, without the whole catalog. old has the library of the same name, if there is one.
// owners is the part of [Catalog.Digests] for the functions of l.
func (t Totals) Admit(l *Library, old *Catalog, replace bool, owners map[string]string) error {
	if len(old.Libraries) > 0 && !replace {
		return refusef("Library '%s' already exists", l.Name)
	}
	freed := old.Digests()
	for _, f := range l.Functions {
		if name := strings.ToLower(f.Name); owners[name] != "" && freed[name] == "" {
			return refusef("Function %s already exists", f.Name)
		}
	}
	if t = t.After(old, &Catalog{Libraries: []Library{*l}}); t.Functions > MaxFunctions || t.Bytes > MaxSourceBytes {
		return refusef("all libraries together have at most %d functions and %d MiB (nothing was changed; delete some)", MaxFunctions, MaxSourceBytes>>20)
	}
	return nil
}
