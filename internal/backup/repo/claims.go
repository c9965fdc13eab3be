package repo

import (
	"context"

	"github.com/spacegrid/spacegrid/internal/backup"
)

// MaxClaimBytes limits the claims of a promotion, so that they fit into its object.
const MaxClaimBytes = 64 << 20

// SetClaims sets Head.Claims. Call Promote next.
func (w *Writer) SetClaims(claims [][]byte) { w.head.Claims = claims }

// claimsOf returns the claims with which a promoted site begins. Those that a planned promotion has collected come first,
// because a log lacks the ones from before level 22.
func (r *Repository) claimsOf(ctx context.Context, p *Promotion, x *replay) ([][]byte, error) {
	if p.Planned {
		switch h, err := r.head(ctx, p.Fork.Head); {
		case err != nil:
			return nil, err
		case len(h.Claims) > len(x.index):
			return nil, r.damaged(logName(h.Number), "has claims of too many partitions")
		case len(h.Claims) > 0:
			return h.Claims, nil
		}
	}
	return backup.EncodeClaims(x.claims), nil
}
