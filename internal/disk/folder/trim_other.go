//go:build !linux

package folder

import (
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/spacegrid/spacegrid/internal/sys/pace"
)

// trim has nothing to do where files take no room ahead.
func trim(vfs.File) error { return nil }

// shrink leaves it to the system to free a file that is closed.
func shrink(vfs.File, *pace.Job) {}
