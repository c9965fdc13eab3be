// Package cutmap is a sharded copy-on-write map. [Freeze] cuts a [Map]: it returns a [Frozen] with the content of
// that moment, which other goroutines may read while the map's one writer goes on.
//
// The operations are functions, as in package maps. Go compiles the methods of a generic type again in every package
// that can reach the type, even through a private field, but a generic function only where it is called.
package cutmap
