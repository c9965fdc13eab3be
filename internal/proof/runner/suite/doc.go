// Package suite is the table of the project's test suites and benchmarks.
//
// A [Suite] is what `make NAME` runs: steps of shell commands, which may refer to a [Variable] as $(NAME).
// A [Part] is a suite with some variables set, so every part of `make long` can be repeated with make.
// The package starts no process. It imports nothing of the product, so the runner builds in a second and
// works while the product does not compile.
package suite
