// Package declared holds what is written against the definition of its space: the key
// field says the key, the routing field its {tag}, and declared fields have their types.
// What can be converted without loss is converted, and the rest is refused with an error
// that names the field.
//
// This happens before an operation is sent, where the error can say all that. Partitions
// keep what they are given, except that they convert decimals and SQL types again. Entries
// that are older than a declaration stay as they are.
package declared
