package folder

import (
	"errors"
	"fmt"
	"io/fs"
	"strconv"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// retiredInfix comes between the name of a retired directory and its number.
const retiredInfix = ".before-recovery-"

// Retire renames an intact directory that is no longer wanted, and returns its new name. Unlike one that is
// set aside as damaged, it has no effect on later starts. Nothing in it may be open.
func Retire(fsys vfs.FS, root string) (string, error) {
	if fsys == nil {
		fsys = vfs.Default
	}
	for number := 1; ; number++ {
		name := root + retiredInfix + strconv.Itoa(number)
		_, err := fsys.Stat(name)
		if err == nil {
			continue
		}
		if errors.Is(err, fs.ErrNotExist) {
			err = fsys.Rename(root, name)
		}
		if err != nil {
			return "", fmt.Errorf("folder: retire %s: %w", root, err)
		}
		return name, Sync(fsys, fsys.PathDir(root))
	}
}
