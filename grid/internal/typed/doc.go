// Package typed converts between an application's Go values and the operations and entries of package
// space: struct layouts, keys, filters and mutations. It does no I/O.
//
// Packages grid and grid/client share it, and publish some of its types as aliases. The exported methods
// and fields of those types are therefore public API; what only the two packages need is a function.
package typed
