package grid

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/spacegrid/spacegrid/grid/internal/assembly"
)

// CopyStore makes an online copy of a member's store in dir, an absolute path on the member's
// machine that must not exist. It blocks until the copy is on disk. The copy contains everything
// that the member's replicas had applied at the time of the request. The member keeps serving
// meanwhile. A failed copy is removed.
func (g *Grid) CopyStore(ctx context.Context, member MemberID, dir string) error {
	if g.closed.Load() {
		return ErrClosed
	}
	body, err := json.Marshal(assembly.SinkRequest{Do: assembly.DoCopy, Sink: assembly.StoreSinkName, Dir: dir})
	if err != nil {
		return fmt.Errorf("grid: ask for a copy: %w", err)
	}
	svc, err := g.router.Member(ctx, member)
	if err != nil {
		return err
	}
	_, err = svc.Operate(ctx, body)
	return err
}
