// Package form defines the JSON and text representations of grid types: space definitions,
// conditions and their arguments, mutations, aggregates and query explanations. The gateways and
// the command line share them, so all accept and print the same syntax.
//
// The package keeps no state. Invalid input is reported as a *space.Error with CodeInvalid, or as
// a *ConditionError, which includes the position of the mistake.
package form
