//go:build !unix

package location

import "io/fs"

func ownerOf(fs.FileInfo) (o owner, known bool) { return o, false }
