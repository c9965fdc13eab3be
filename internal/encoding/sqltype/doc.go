// Package sqltype describes the SQL types that a field may have in addition to its stored type, and converts
// values to the form in which PostgreSQL prints them.
//
// In that form equal values have equal bytes, and dates, times of day and UUIDs sort by their bytes. So indexes,
// groups and comparisons need not know these types. Only the order of an enum differs from that of its text.
//
// A [Type] is the text of its declaration, so that it is comparable and has one form in commands, JSON and frames:
//
//	date                    2026-03-05
//	timeofday, timeofday(n) 09:00:00.5, with at most n digits after the point
//	time(n)                 a timestamp with at most n digits after the point
//	uuid                    in lower case, with four hyphens
//	char                    text without trailing blanks
//	enum(low|high)          one of the labels; a backslash escapes | and \
//	unordered(name)         values that are equal as they are stored, and have no order
//	opaque(name)            values that are not compared at all
//	jsonb                   a document, whose parts are compared as they are stored
//	uuid[], number[]        a list of any of these, or of bool, number, string, bytes or time
//
// A [Mark] says in addition that a field is a column of a table. Some values of such a [Column] are stored in a form
// that sorts otherwise than in SQL, and a [Cast] gives them sort keys.
//
// The package is pure.
package sqltype
