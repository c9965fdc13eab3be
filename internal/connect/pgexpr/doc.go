// Package pgexpr translates simple conditions of PostgreSQL into the grid's filter language, and further ones
// into the rules of package sqlrule: see [Compiler].
//
// [Translate] reads what pg_get_expr prints without pretty-printing, with search_path set to pg_catalog, and under
// pgtable.Settings. That text has every operation in parentheses and every cast spelled out, and it qualifies all
// functions and operators that are not built in.
//
// A translation is true, false or unknown for an entry exactly when the condition is for its row. Anything for which that
// is not certain is refused. The package is pure.
package pgexpr
