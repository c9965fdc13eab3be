package resp

import "strings"

// Keys whose positions depend on other arguments.

// keySearch says how the keys of a command are found, beyond those from First to Last.
type keySearch uint8

const (
	countAt1         keySearch = iota + 1 // their number is the first argument, and they follow it
	countAt2                              // likewise for the second argument
	afterStreams                          // the first half of the arguments after STREAMS
	afterStore                            // the argument after the last STORE
	afterRadiusStore                      // the argument after the last STORE or STOREDIST
)

var (
	waitedKeys        = KeyRange{First: 1, Last: -2, Step: 1} // a timeout follows
	bitopKeys         = KeyRange{First: 2, Last: -1, Step: 1}
	countedKeys       = KeyRange{search: countAt1}
	waitedCountedKeys = KeyRange{search: countAt2}
	storeKeys         = KeyRange{First: 1, Last: 1, Step: 1, search: countAt2}
	streamKeys        = KeyRange{search: afterStreams}
	sortKeys          = KeyRange{First: 1, Last: 1, Step: 1, search: afterStore}
	radiusKeys        = KeyRange{First: 1, Last: 1, Step: 1, search: afterRadiusStore}
)

// appendSearched is AppendKeys for a range with a search. It finds the same keys as the parser of the command, unless
// that refuses the arguments.
func (k KeyRange) appendSearched(dst [][]byte, c Command) [][]byte {
	if k.First > 0 && k.First < len(c.Args) {
		dst = append(dst, c.Args[k.First])
	}
	a := &argReader{rest: c.Args[1:]}
	switch k.search {
	case countAt2:
		a.next()
		fallthrough
	case countAt1:
		return append(dst, a.several(a.int(), textSyntax)...)
	case afterStreams:
		x := &streamRead{grouped: strings.EqualFold(string(c.Name()), "xreadgroup")}
		if x.parse(a); a.refusal == "" {
			return append(dst, x.keys...)
		}
	case afterStore:
		a.next()
		if o := parseSort(a, true); o.stores {
			return append(dst, o.destination)
		}
	case afterRadiusStore:
		return appendRadiusDestination(dst, c)
	}
	return dst
}

// writeSpec writes the key specification of a search.
func (k keySearch) writeSpec(w *Writer, access string) {
	part := func(name, kind string, fields int) {
		w.BulkString(name)
		w.Map(2)
		w.BulkString("type")
		w.BulkString(kind)
		w.BulkString("spec")
		w.Map(fields)
	}
	number := func(name string, n int64) {
		w.BulkString(name)
		w.Int(n)
	}
	w.Map(3)
	w.BulkString("flags")
	writeStatusSet(w, []string{access})
	switch k {
	case countAt1, countAt2:
		part("begin_search", "index", 1)
		number("index", int64(k))
		part("find_keys", "keynum", 3)
		number("keynumidx", 0)
		number("firstkey", 1)
		number("keystep", 1)
	case afterStreams:
		part("begin_search", "keyword", 2)
		w.BulkString("keyword")
		w.BulkString("STREAMS")
		number("startfrom", 1)
		part("find_keys", "range", 3)
		number("lastkey", -1)
		number("keystep", 1)
		number("limit", 2)
	case afterStore, afterRadiusStore:
		part("begin_search", "unknown", 0)
		part("find_keys", "unknown", 0)
	}
}
