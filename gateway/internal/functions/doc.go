// Package functions describes the Lua libraries of FUNCTION LOAD, with the rules and error texts of Redis 7.0.
//
// [CutHeader] reads the first line of a source. While the rest runs, a [Registry] collects the functions that it registers.
// A [Catalog] lists the loaded libraries, and keeps their names unique and their sizes within the limits.
//
// The package neither runs nor stores libraries.
package functions
