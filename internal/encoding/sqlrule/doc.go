// Package sqlrule decides for one entry what PostgreSQL would decide for its row. A reader derives the rules from the
// catalog, the definition of a space carries them as a [Set], and partitions and transactions apply them with a [Checker].
//
//   - A [Value] rule has the type of a column, such as int4[] or jsonb. It accepts only what both the sink and the server take.
//   - A [Check] or an [Index] rule has an expression, written as nested calls: le(length(text($1)), 255). $1 is the first
//     of the rule's fields. Null, overflow and NaN are as in SQL.
//   - A [Key] rule has the types of a key that is not spelled from fields.
//   - A [UniqueKey] says how a unique index on expressions compares its fields.
//
// The texts are stored, so a name never changes its meaning. The package is pure.
package sqlrule
