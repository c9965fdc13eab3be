//go:build amd64 || arm64

package prefetch

func read(at, n uintptr)
func write(at, n uintptr)
