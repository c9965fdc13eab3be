package fault

import (
	"context"
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab"
)

// full fills the disk of a member to the last block. When it is healed there is
// space again, and the member is started if it has ended.
type full struct{}

func fillings() []Fault { return []Fault{full{}} }

// Name implements Fault.
func (full) Name() string { return "disk-full" }

// Missing implements Fault.
func (full) Missing(rights lab.Rights) string { return rights.Disk }

// Strike implements Fault.
func (f full) Strike(ctx context.Context, l *lab.Lab, r *rand.Rand) (Injury, error) {
	return strike(ctx, func(j *injury) error {
		members, err := anyone.hold(ctx, j, l, r)
		if err != nil {
			return err
		}
		m := members[0]
		path := filepath.Join(m.Disk(), "filler")
		j.start(m)
		j.later(func(ctx context.Context) error {
			if err := errors.Join(os.RemoveAll(path), tryWrite(m.Disk())); err != nil {
				return err
			}
			err := awaitEndOrAnswer(ctx, m)
			if !m.Running() {
				j.addf("it had ended: %s", lastLine(m.Process().Tail()))
			}
			return err
		})
		n, err := fill(path)
		if err != nil {
			return err
		}
		j.sayf("filled the last %d MiB of the disk of %s", n>>20, m.Name())
		if err := tryWrite(m.Disk()); !errors.Is(err, syscall.ENOSPC) {
			return unverified(f.Name(), "a write to the disk of %s: %w", m.Name(), err)
		}
		return nil
	})
}

// lateEndTime is how long a member may take to learn of a write that failed while its disk was still full.
const lateEndTime = time.Second

// awaitEndOrAnswer waits until a member whose disk has space again has ended, or is known to go on. A process that is
// about to exit still counts as running, so nobody would start it again.
func awaitEndOrAnswer(ctx context.Context, m *lab.Member) error {
	freed := time.Now()
	return lab.Poll(ctx, takeTime, "see whether "+m.Name()+" goes on", func(ctx context.Context) error {
		if !m.Running() {
			return nil
		}
		if time.Since(freed) < lateEndTime {
			return errors.New("it may be about to end")
		}
		return m.Ask(ctx, "status", new(lab.Status))
	})
}

// tryWrite writes a block and removes it again.
func tryWrite(dir string) error {
	path := filepath.Join(dir, "try")
	err := os.WriteFile(path, make([]byte, 64<<10), 0o644)
	return errors.Join(err, os.RemoveAll(path))
}
