package pgtable

import (
	"fmt"

	"github.com/spacegrid/spacegrid/internal/encoding/sqltype"
)

// microDigits is the precision of a time without a modifier.
const microDigits = 6

// sqlTypeOf returns the SQL type of a field for a type that is neither a domain nor an array. It is empty if the stored
// type compares as SQL does.
func sqlTypeOf(r *typeRow, k kind) sqltype.Type {
	rounds := r.Modifier >= 0 && r.Modifier < microDigits
	switch k {
	case kindDate:
		return "date"
	case kindUUID:
		return "uuid"
	case kindPadded:
		return "char"
	case kindJSONB:
		return "jsonb"
	case kindTimestamp, kindTimestamptz:
		if rounds {
			return sqltype.Type(fmt.Sprintf("time(%d)", r.Modifier))
		}
	case kindText:
		if r.Simple == "bpchar" { // without a length it keeps trailing blanks, and still ignores them
			return opaque(r.Cast)
		}
	case kindJSON, kindOther:
		return otherSQLType(r, rounds)
	}
	return ""
}

func otherSQLType(r *typeRow, rounds bool) sqltype.Type {
	switch enum := sqltype.EnumOf(r.Labels); {
	case r.Class == 'e' && enum.Check() == nil:
		return enum
	case r.Class == 'e': // it has no labels, or too many
		return sqltype.Type("unordered(" + r.Cast + ")")
	case !r.Builtin || r.Simple != "time":
		return opaque(r.Cast)
	case rounds:
		return sqltype.Type(fmt.Sprintf("timeofday(%d)", r.Modifier))
	}
	return "timeofday"
}

func opaque(name string) sqltype.Type { return sqltype.Type("opaque(" + name + ")") }

// listOf returns the SQL type of an array.
func listOf(element *Type) sqltype.Type {
	plain := map[kind]sqltype.Type{
		kindBool: "bool", kindInteger: "number", kindReal: "number", kindDouble: "number", kindText: "string", kindBytea: "bytes",
		kindTimestamp: "time", kindTimestamptz: "time",
	}
	switch {
	case element.kind == kindArray: // of a domain
	case element.sql != "":
		return element.sql + "[]"
	case plain[element.kind] != "":
		return plain[element.kind] + "[]"
	}
	return opaque(element.Cast) + "[]"
}
