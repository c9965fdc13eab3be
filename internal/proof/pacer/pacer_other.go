//go:build !linux

package pacer

// New returns the most exact pacer there is. The caller closes it.
func New() (Pacer, error) { return Runtime{}, nil }
