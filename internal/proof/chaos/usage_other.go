//go:build !linux

package chaos

import "io/fs"

func taken(info fs.FileInfo) int64 { return info.Size() }
