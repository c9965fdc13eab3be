// Package recovery defines the request and the answer of spacegrid recover, which cold starts a cluster
// whose majority has lost its data. grid/cluster carries it out, and internal/server/serve restarts the process.
package recovery
