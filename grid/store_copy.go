package grid

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/spacegrid/spacegrid/grid/internal/assembly"
)

// CopyStore has a member copy its store to dir, an absolute path on the member's
// machine that must not exist, and returns when the copy is on disk there. It has
// everything that the member's replicas had applied when they were asked. The member
// goes on meanwhile. What is left of a copy that fails is removed.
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
