package resp

import "github.com/spacegrid/spacegrid/internal/encoding/glob"

// Glob is a compiled pattern for KEYS and SCAN. * matches any run of bytes, ? matches any byte,
// [abc], [a-z] and [^a] match one byte of a set, and \ escapes the next byte. A Glob is immutable
// and safe for concurrent use.
type Glob struct{ compiled glob.Glob }

// CompileGlob compiles a pattern. Every pattern is valid: an unclosed set extends to the end of the
// pattern, and a trailing \ is a literal.
func CompileGlob(pattern []byte) *Glob { return &Glob{*glob.Compile(pattern)} }

// Match reports whether the whole key matches the pattern, in time linear in the length of the key.
func (g *Glob) Match(key []byte) bool { return g.compiled.Match(key) }
