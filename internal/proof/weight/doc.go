// Package weight tests what a build costs, so that a new cost is a decision: the modules that each program
// links, and the generic code that each importer of the API has to compile. It measures no times.
//
// After adding or removing a dependency on purpose, rewrite the lists in testdata:
//
//	go test ./internal/proof/weight -update
package weight
