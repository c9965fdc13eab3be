package fault

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab"
)

// hangTime is how long a disk hangs at least: until another member leads in the place of
// the one that waits for it.
const hangTime = 7 * time.Second

// hang has the disk of a leader finish no write, without an error, until it is healed. The
// process lives and answers.
type hang struct{}

func hangs() []Fault { return []Fault{hang{}} }

// Name implements Fault.
func (hang) Name() string { return "disk-hang" }

// Missing implements Fault.
func (hang) Missing(rights lab.Rights) string { return rights.Disk }

// Strike implements Fault.
func (f hang) Strike(ctx context.Context, l *lab.Lab, r *rand.Rand) (Injury, error) {
	return strike(ctx, func(j *injury) error {
		members, err := leader.hold(ctx, j, l, r)
		if err != nil {
			return err
		}
		m := members[0]
		if err := m.HangDisk(); err != nil {
			return err
		}
		freed := false
		j.later(func(context.Context) error {
			if freed {
				return nil
			}
			lasted := m.HangDisk() != nil // it fails while the disk hangs
			err := m.FreeDisk()
			if freed = err == nil; freed && !lasted {
				err = unverified(f.Name(), "the disk of %s did not hang all the time", m.Name())
			}
			return err
		})
		j.sayf("the disk of %s hangs", m.Name())
		select {
		case <-time.After(hangTime):
		case <-ctx.Done():
		}
		return nil
	})
}
