package serve

import (
	"context"
	"errors"

	"github.com/spacegrid/spacegrid/internal/status/recovery"
)

// restartForRecovery follows a run of the member that ended with err. If the member has stopped for spacegrid
// recover, it restarts the program in place, so that no supervisor is needed. Otherwise it returns err.
func (p *Process) restartForRecovery(ctx context.Context, err error) error {
	if !errors.Is(err, recovery.ErrRestart) || ctx.Err() != nil {
		return err
	}
	p.notef("restarting after: %v", err)
	return restart()
}
