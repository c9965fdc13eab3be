//go:build !amd64 && !arm64

package prefetch

func read(_, _ uintptr)  {}
func write(_, _ uintptr) {}
