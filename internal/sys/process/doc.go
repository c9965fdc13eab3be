// Package process runs the long-lived child processes of tests, benchmarks and demos.
//
// [Start] and [StartCommand] return a [Process], which logs to a file and is always waited
// for. An error about its end includes the end of its log.
//
// Signals go to the child alone, not to its descendants. Restarts, and processes that must
// outlive their parent, are out of scope.
package process
