package location

import (
	"fmt"
	"io/fs"
	"os"
)

// owner is the user and the group of a file. The zero owner is root, and stands for whoever creates the file.
type owner struct{ user, group int }

// membersOwner returns the owner of the log if this process is root. The members have created that directory, and could not read
// what root adds under its own name. Other users cannot enter it.
func (d directory) membersOwner() (o owner) {
	if os.Geteuid() != 0 {
		return o
	}
	if info, err := os.Stat(d.path("log")); err == nil {
		o, _ = ownerOf(info)
	}
	return o
}

// give passes a new file or directory to o. It changes none that o has already, as on an NFS export with root_squash.
func (o owner) give(stat func() (fs.FileInfo, error), chown func(user, group int) error) error {
	if o.user == 0 {
		return nil
	}
	info, err := stat()
	if err != nil {
		return err
	}
	if has, _ := ownerOf(info); has.user == o.user {
		return nil
	}
	if err := chown(o.user, o.group); err != nil {
		return fmt.Errorf("%w; the members could not read it, so nothing was stored (run the command as their user, %d)", err, o.user)
	}
	return nil
}
