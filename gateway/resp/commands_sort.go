package resp

import (
	"bytes"
	"cmp"
	"errors"
	"slices"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/rdb"
	"github.com/spacegrid/spacegrid/internal/encoding/structure"
)

// SORT and SORT_RO. They run on an overlay, and each key that a pattern names counts towards its limits.

// The limits of a result. Each GET pattern multiplies it, so those of the input do not bound it.
const (
	maxSortValues = 16 << 20
	maxSortBytes  = 512 << 20
)

const errSortSize = replyError("ERR SORT returns at most 16,777,216 values and 512 MiB (nothing was changed; use LIMIT)")

type sortOptions struct {
	by                []byte // nil: by the items themselves
	unsorted          bool   // BY has no *
	gets              [][]byte
	descending, alpha bool
	offset, count     int64
	stores            bool
	destination       []byte
}

// sortItem is an item with its sort key. text is nil if a pattern has found nothing.
type sortItem struct {
	item, text []byte
	number     float64
}

func parseSort(a *argReader, mayStore bool) *sortOptions {
	o := &sortOptions{count: -1}
	for a.more() {
		switch {
		case a.word("ASC"):
			o.descending = false
		case a.word("DESC"):
			o.descending = true
		case a.word("ALPHA"):
			o.alpha = true
		case a.option("LIMIT", 2):
			o.offset, o.count = max(a.int(), 0), a.int()
		case mayStore && a.option("STORE", 1):
			o.stores, o.destination = true, a.next()
		case a.option("BY", 1):
			o.by = a.next()
			o.unsorted = o.unsorted || !bytes.Contains(o.by, []byte("*"))
		case a.option("GET", 1):
			o.gets = append(o.gets, a.next())
		default:
			a.fail(textSyntax)
		}
	}
	return o
}

func (cs *connState) sort(c Command, mayStore bool) {
	a := &argReader{rest: c.Args[2:]}
	o := parseSort(a, mayStore)
	if a.refusal != "" {
		cs.error(a.refusal)
		return
	}
	items, err := o.sorted(cs, c.Args[1])
	items = items[min(o.offset, int64(len(items))):]
	if o.count >= 0 {
		items = items[:min(o.count, int64(len(items)))]
	}
	var rows []structure.Element
	if err == nil {
		rows, err = o.rows(cs, items)
	}
	switch {
	case err != nil:
		cs.failRequest(err, nil)
	case o.stores:
		cs.replyStored(o.destination, structure.List, rows)
	default:
		cs.out.Array(len(rows))
		for _, x := range rows {
			cs.bulkOrNull(x.Value)
		}
	}
}

// rows returns the values that the GET patterns name for each item.
func (o *sortOptions) rows(cs *connState, items []sortItem) (rows []structure.Element, err error) {
	if len(o.gets) == 0 {
		o.gets = [][]byte{[]byte("#")}
	}
	if len(items)*len(o.gets) > maxSortValues {
		return nil, errSortSize
	}
	size := 0
	for _, x := range items {
		for _, pattern := range o.gets {
			value, err := cs.byPattern(pattern, x.item)
			if err != nil {
				return nil, err
			}
			if size += len(value); size > maxSortBytes {
				return nil, errSortSize
			}
			rows = append(rows, structure.Element{Value: value})
		}
	}
	return rows, nil
}

func (cs *connState) bulkOrNull(value []byte) {
	if value == nil {
		cs.out.Null()
		return
	}
	cs.out.Bulk(value)
}

// sorted returns all items under a key in order.
func (o *sortOptions) sorted(cs *connState, key []byte) ([]sortItem, error) {
	found, err := cs.summaries(key)
	if err != nil || !found[0].exists {
		return nil, err
	}
	kind := structure.Kind(found[0].kind)
	if kind != structure.List && kind != structure.Set && kind != structure.SortedSet {
		return nil, space.ErrWrongKind
	}
	if o.unsorted && kind == structure.Set && o.stores { // as in Redis, what is stored does not depend on hashing
		o.unsorted, o.alpha, o.by = false, true, nil
	}
	r, err := cs.request(key, readAll(kind))
	items := make([]sortItem, len(r.Elements))
	for i := 0; i < len(items) && err == nil; i++ {
		if items[i].item = r.Elements[i].ID; kind == structure.List {
			items[i].item = r.Elements[i].Value
		}
		if !o.unsorted {
			err = o.weigh(cs, &items[i])
		}
	}
	if !o.unsorted {
		slices.SortStableFunc(items, o.compare)
	} else if o.descending {
		slices.Reverse(items)
	}
	return items, err
}

func (o *sortOptions) weigh(cs *connState, x *sortItem) (err error) {
	if x.text = x.item; o.by != nil {
		x.text, err = cs.byPattern(o.by, x.item)
	}
	if o.alpha || len(x.text) == 0 {
		return err
	}
	var ok bool
	if x.number, ok = parseFloat(bytes.TrimLeft(x.text, " \t\n\v\f\r")); !ok {
		return replyError("ERR One or more scores can't be converted into double")
	}
	return nil
}

func (o *sortOptions) compare(a, b sortItem) int {
	if o.descending {
		a, b = b, a
	}
	switch {
	case !o.alpha:
		return cmp.Or(cmp.Compare(a.number, b.number), bytes.Compare(a.item, b.item))
	case a.text == nil && b.text != nil:
		return -1
	case a.text != nil && b.text == nil:
		return 1
	}
	return bytes.Compare(a.text, b.text)
}

// byPattern returns the string, or the field of a hash, that a pattern names for an item. It returns nil if there is none.
func (cs *connState) byPattern(pattern, item []byte) ([]byte, error) {
	before, after, ok := bytes.Cut(pattern, []byte("*"))
	switch {
	case string(pattern) == "#":
		if item == nil {
			return []byte{}, nil
		}
		return item, nil
	case !ok:
		return nil, nil
	}
	suffix, field, _ := bytes.Cut(after, []byte("->"))
	if len(field) == 0 {
		suffix = after
	}
	key := slices.Concat(before, item, suffix)
	if len(key) == 0 || len(key) > space.MaxKeyBytes { // no entry has such a key
		return nil, nil
	}
	if len(field) == 0 {
		e, ok, err := cs.lookup(key)
		if !ok || e.Kind != space.KindBytes {
			return nil, err
		}
		return append([]byte{}, e.Value...), nil
	}
	switch r, err := cs.request(key, &structure.Get{Kind: structure.Map, IDs: [][]byte{field}}); {
	case errors.Is(err, space.ErrWrongKind):
		return nil, nil
	case err != nil || r.Numbers[0] < 0:
		return nil, err
	default:
		return rdb.AppendFieldText([]byte{}, r.Elements[0].Value), nil
	}
}
