//go:build !linux

package pace

// readUsage knows nothing here, so all processors count as idle.
func readUsage() usage { return usage{idle: -1} }
