// Package gocodec converts between Go values and canonical msgpack.
//
// A [Plan] is compiled once for each Go type. It encodes ([Marshal]), decodes ([Unmarshal]),
// keeps what a program has not changed in a stored value ([Plan.Merge]), and converts the argument of a
// mutation or a filter to the stored form of its field ([Plan.Check], [Plan.Compared]).
//
// # Stored forms
//
// Without a tag option, a value that github.com/vmihailenco/msgpack can write and read back has
// the bytes that this library gives it, so programs of all releases share entries. That includes its
// rules for names, embedded structs, omitempty, marshalers and registered types. Where the library
// would drop data, this package stores it or returns an error that names the field.
//
// The tag options text, number, decimal, date, json and nullable select a [Form] that filters and other
// languages understand. Decoding accepts the old form too, so a field can get an option while its space has
// entries.
//
// [AppendPlainJSON] and [UnmarshalPlainJSON] convert between Go values and the JSON of browsers, by the same plans.
//
// # Errors
//
// Errors are of type *space.Error and name the field: CodeInvalid or CodeTooLarge for what cannot
// be stored, CodeWrongKind for what does not fit a Go type. Recursion is bounded by msgp.MaxDepth,
// so a cyclic value is an error.
package gocodec
