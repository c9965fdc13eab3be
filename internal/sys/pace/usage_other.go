//go:build !linux

package pace

// readUsage knows nothing here, so all processors count as idle.
func readUsage() cpuUsage { return cpuUsage{idle: -1} }
