package pgtable

import (
	"cmp"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/sqltype"
)

const (
	// collationSelect yields the sqltype.Mark for the collation whose OID follows. Only C and POSIX are certain to order by
	// bytes, and only in some encodings are the bytes in the order of UTF-8. The languages are those with their own rules for
	// the letter I. The catalog's columns for a provider and its locale differ between releases, so they are read as JSON.
	collationSelect = `
SELECT CASE WHEN NOT collisdeterministic THEN 'nondeterministic'
	WHEN ctype ~* '^(tr|az|lt|crh|ku|tt)([-_@.]|$)|^(turkish|azer|lithuanian)' THEN 'localized'
	WHEN provider = 'i' OR ctype = 'PG_UNICODE_FAST' THEN 'icu'
	WHEN ctype IN ('C', 'POSIX') THEN CASE WHEN bytewise THEN 'ascii' ELSE 'localized' END
	WHEN bytewise THEN 'plain' ELSE 'collated' END
FROM pg_collation l, pg_database d, to_jsonb(l) lj, to_jsonb(d) dj,
	LATERAL (SELECT CASE collprovider WHEN 'd' THEN coalesce(dj->>'datlocprovider', 'c') ELSE collprovider::text END AS provider) p,
	LATERAL (SELECT CASE collprovider WHEN 'd' THEN coalesce(dj->>'datlocale', dj->>'daticulocale', datctype::text)
			ELSE coalesce(lj->>'colllocale', lj->>'colliculocale', collctype::text) END AS ctype,
		(provider = 'b' OR provider = 'c' AND CASE collprovider WHEN 'd' THEN datcollate::text ELSE collcollate::text END IN ('C', 'POSIX'))
			AND getdatabaseencoding() IN ('UTF8', 'LATIN1', 'SQL_ASCII') AS bytewise) c
WHERE datname = current_database() AND l.oid = `

	// resultCollationQuery is about a column of a query. It has the collation of the table's column that it shows, or else that of its type.
	resultCollationQuery = `SELECT (` + collationSelect + `coalesce((SELECT attcollation FROM pg_attribute WHERE attrelid = $1::oid AND attnum = $2::smallint),
	(SELECT typcollation FROM pg_type WHERE oid = $3::oid)))`
)

// markOf returns the mark for a type that is neither a domain nor an array, or "" if the type needs none of its own.
func markOf(r *typeRow, k kind) sqltype.Mark {
	switch {
	case k == kindReal:
		return sqltype.MarkReal
	case k == kindDouble:
		return sqltype.MarkDouble
	case k == kindInteger && r.Simple == "numeric":
		return sqltype.MarkNumeric
	}
	return ""
}

// field returns what a space should declare for the column.
func (c *Column) field(path string) space.Field {
	f := c.Type.Field(path)
	f.Column = string(cmp.Or(c.Type.mark, c.collation, sqltype.MarkPlain))
	return f
}
