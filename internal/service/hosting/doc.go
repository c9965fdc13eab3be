// Package hosting is what one process knows of the application code that it runs: which
// units are about to be deployed, how many handlers may run, and what came of each run.
//
// Every handle of a grid has a [Host]. Packages grid and processingunit count into its
// [Task] values, and the gateways publish them. Nothing here is replicated or kept.
package hosting
