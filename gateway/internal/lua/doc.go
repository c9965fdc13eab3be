// Package lua is an interpreter for Lua 5.1 as Redis scripts use it, with the libraries string, table,
// math, bit, cjson, cmsgpack and struct.
//
// Scripts come from clients and run inside a member, so no script may exhaust its processor time, memory
// or stack. The interpreters that exist for Go cannot bound concatenation, tables or the pattern matcher,
// and differ from Lua in how they print and parse numbers. Here every operation is charged against the
// [Limits] of its run before it allocates, and every recursion has a maximum depth.
//
// [Compile] translates the source into a tree of closures in one pass, with variables resolved to slots.
// A [Program] and the libraries are immutable and shared, so starting a run allocates almost nothing, and
// nothing survives it. Errors unwind the Go stack as panics, and never leave [Program.Run].
//
// The package has no clock, I/O or goroutines. As in Redis, global variables and the libraries are
// read-only. It differs from Lua in Redis as follows: there are no coroutines, getfenv or setfenv,
// the settings of cjson last for one run, and pairs visits the keys outside a table's sequence in insertion order.
package lua
