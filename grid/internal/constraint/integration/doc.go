// Package integration tests constraints on whole grids.
package integration
