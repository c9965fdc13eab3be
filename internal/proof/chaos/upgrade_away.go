package chaos

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab"
)

// notUpgradedStatus is the exit status of upgrade finish while a member holds it back.
const notUpgradedStatus = 5

// without has all members of a phase change but the last one, which ends first and stays away.
// With three members each change leaves one alone for a moment, and clients wait.
func (u *upgrade) without(ctx context.Context, p *phase) error {
	rest := p.changes[:len(p.changes)-1]
	away := u.lab.Member(p.changes[len(rest)].member)
	if err := away.Stop(); err != nil {
		return &brokenError{fmt.Errorf("the %s build was asked to end: %w", u.is[away.Index()], err)}
	}
	u.sayf("%s is away", away.Name())
	for _, c := range rest {
		if err := u.changeAlone(ctx, c); err != nil {
			return ended(ctx, err)
		}
	}
	if u.abreast {
		return nil
	}
	out, code, err := u.users.run(ctx, current, u.lab.Addrs(), "upgrade", "finish")
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case err == nil:
		u.result.violatef("the upgrade could be finished while %s was away: %s", away.Name(), out)
	case code != notUpgradedStatus || !strings.Contains(err.Error(), away.Name()):
		u.result.violatef("while %s is away upgrade finish ends with status %d and does not name it: %v", away.Name(), code, err)
	}
	return nil
}

// changeAlone gives a member the other build while another one is away.
func (u *upgrade) changeAlone(ctx context.Context, c change) error {
	m := u.lab.Member(c.member)
	ctx, cancel := context.WithTimeout(ctx, changeTime)
	defer cancel()
	began := time.Now()
	if err := u.replace(ctx, m, c); err != nil {
		return err
	}
	u.is[c.member] = c.to
	err := lab.Poll(ctx, changeTime, "wait for "+m.Name(), func(ctx context.Context) error {
		if err := m.Died(); err != nil {
			return err
		}
		var s lab.Status
		if err := m.Ask(ctx, "status", &s); err != nil {
			return err
		}
		if !s.Ready {
			return errors.New("it is not ready")
		}
		return u.lab.Led(ctx)
	})
	if err != nil {
		return &brokenError{fmt.Errorf("%s has the %s build while another member is away: %w", m.Name(), c.to, err)}
	}
	u.result.Changes++
	u.sayf("%s has the %s build after %.1f s", m.Name(), c.to, time.Since(began).Seconds())
	return nil
}
