// Package keyset converts between the options of a sorted query and its [space.Sort]. It parses the
// order, encodes cursors as text, and words the refusal of a scan. It is pure.
//
// A cursor is base64url of a position from [space.Ranking.Page], followed by a CRC-32 of that position,
// the space's name and the order. The checksum detects a cursor that was cut short or belongs to another
// query. It is no secret: a forged cursor only selects a position.
package keyset

import (
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"slices"
	"strings"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/grid/space/predicate"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/encoding/sqltype"
	"github.com/spacegrid/spacegrid/internal/entry/private"
)

// The number of entries in a page, by default and at most.
const (
	DefaultLimit = 100
	MaxLimit     = 10_000
)

// Query is a sorted query of one space.
type Query struct {
	Sort space.Sort

	def     *space.Definition
	orderBy string
}

// New checks an order and a cursor, either of which may be empty. A limit of 0 is DefaultLimit, and one
// above MaxLimit is lowered to it. def lists the fields that may be named, and current, which may be nil,
// says which are decimals or have SQL types. The error is space.ErrInvalid.
func New(def, current *space.Definition, orderBy, cursor string, limit int) (*Query, error) {
	if limit <= 0 {
		limit = DefaultLimit
	}
	q := &Query{def: def, orderBy: orderBy, Sort: space.Sort{Limit: min(limit, MaxLimit)}}
	q.Sort.By, q.Sort.Descending = strings.CutPrefix(orderBy, "-")
	if current != nil {
		_, q.Sort.Decimal = current.Decimal(q.Sort.By)
		if err := q.bindColumn(private.Space.Column(current, q.Sort.By)); err != nil {
			return nil, err
		}
		if err := q.bindSQLType(sqltype.Type(private.Space.SQLType(current, q.Sort.By))); err != nil {
			return nil, err
		}
	}
	if orderBy != "" {
		if err := q.checkField(); err != nil {
			return nil, err
		}
	}
	if cursor == "" {
		return q, nil
	}
	b, err := base64.RawURLEncoding.DecodeString(cursor)
	if q.Sort.After = b[:max(len(b)-crc32.Size, 0)]; err != nil || q.Cursor(q.Sort.After) != cursor {
		return nil, &space.Error{
			Code: space.CodeInvalid, Detail: fmt.Sprintf("the cursor is not from a query of space %q with the order %q", def.Name, orderBy),
			Hint: "pass it unchanged and with the same order, or start again without it",
		}
	}
	return q, nil
}

func (q *Query) bindSQLType(t sqltype.Type) error {
	if !t.Ordered() {
		return &space.Error{
			Code: space.CodeInvalid, Detail: fmt.Sprintf("space %q: field %s is of type %s, which the grid cannot order as SQL does", q.def.Name, q.Sort.By, t.Name()),
			Hint: "sort by another field, or declare this one as string or any to sort its values as they are stored",
		}
	}
	if t.Kind() == sqltype.Enum {
		private.Space.SQLOrder(&q.Sort).Enum = string(t)
	}
	return nil
}

func (q *Query) bindColumn(c sqltype.Column) error {
	if !c.Comparable() {
		return &space.Error{
			Code: space.CodeInvalid, Detail: fmt.Sprintf("space %q: field %s is of type %s, which the grid cannot order as SQL does", q.def.Name, q.Sort.By, c.Name()),
			Hint: c.Hint(q.Sort.By),
		}
	}
	sql := private.Space.SQLOrder(&q.Sort)
	sql.NullsLast, sql.Cast = c.NullsLast(), uint8(c.Cast())
	return nil
}

func (q *Query) checkField() error {
	by := q.Sort.By
	lower := strings.ToLower(by)
	named, err := predicate.IsNull(by)
	if err != nil || len(by) > space.MaxNameBytes || strings.ContainsAny(by, `,"`) || strings.HasSuffix(lower, " desc") || strings.HasSuffix(lower, " asc") {
		return &space.Error{
			Code: space.CodeInvalid, Detail: fmt.Sprintf("%.*q is not an order", space.MaxNameBytes, q.orderBy),
			Hint: "name one field without quotes, such as price or seat.row; -price sorts in descending order",
		}
	}
	return q.def.CheckFilter(nil, named.Append(nil))
}

// Cursor returns the text of a position, or "" for none.
func (q *Query) Cursor(position []byte) string {
	if len(position) == 0 {
		return ""
	}
	// The labels of an enum count, since a new one moves the ranks.
	sql := private.Space.SQLOrder(&q.Sort)
	sum := crc32.ChecksumIEEE(fmt.Appendf(nil, "%s %s %s%s", q.def.Name, q.orderBy, position, sql.Enum))
	if q.Sort.Decimal { // a cursor from before the declaration is a position in another order
		sum = ^sum
	}
	if sql.NullsLast { // so is one from before the mark
		sum += 1 + uint32(sql.Cast)
	}
	return base64.RawURLEncoding.EncodeToString(binary.BigEndian.AppendUint32(slices.Clip(position), sum))
}

// Err returns the error of a search's code. For a refused scan it names the index that would serve the
// query: the fields that the filter fixes, followed by the sort field.
func (q *Query) Err(code space.Code, template, condition []byte) error {
	if code != space.CodeScanRefused || q.Sort.By == "" {
		return code.Err()
	}
	var fields []string
	for name := range msgp.EachField(template) {
		fields = append(fields, string(name))
	}
	if p, err := predicate.Decode(condition); err == nil {
		for _, path := range p.Paths() {
			if b, _ := p.Bound(path); b.Equal != nil {
				fields = append(fields, path)
			}
		}
	}
	slices.Sort(fields)
	fields = append(slices.DeleteFunc(slices.Compact(fields), func(f string) bool { return f == q.Sort.By }), q.Sort.By)
	hint := fmt.Sprintf("add an ordered index, or allow the scan: spacegrid space alter %s --ordered %s", q.def.Name, strings.Join(fields, ","))
	if slices.ContainsFunc(q.def.Indexes, func(x space.Index) bool { return x.Ordered && slices.Equal(x.Fields, fields) }) {
		hint = "its index is still being built, the filter rejects too many entries, or too many texts share their first 11 bytes; " +
			"wait, narrow the filter, store times as timestamps, or allow the scan"
	}
	return &space.Error{Code: code, Detail: fmt.Sprintf("sorting space %q by %s examines too many entries", q.def.Name, q.Sort.By), Hint: hint}
}
