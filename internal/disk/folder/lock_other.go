//go:build !(linux || darwin || freebsd || netbsd || openbsd)

package folder

// lockFolder leaves it to the lock file.
func lockFolder(string) (unlock func(), err error) { return func() {}, nil }
