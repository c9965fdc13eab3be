package handle

import (
	"context"
	"encoding/json"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/control"
)

const (
	// DoZeroField is the verb of a ZeroFieldReport.
	DoZeroField = "reader-zero-field"
	// zeroFieldTimeout limits how long the use of a space waits for its report.
	zeroFieldTimeout = time.Second
)

// ZeroFieldReport tells a member that a program uses a field for which the table of a space has no column.
type ZeroFieldReport struct {
	Do    string `json:"do"`
	Space string `json:"space"`
	// Field is the stored name, and Of the struct's field as TYPE.NAME.
	Field string `json:"field"`
	Of    string `json:"of"`
}

// reportZeroField tells the first member that listens, for its alarm. A lost report is made up for by the next.
func (h *Handle) reportZeroField(ctx context.Context, q ZeroFieldReport) {
	ctx, cancel := context.WithTimeout(ctx, zeroFieldTimeout)
	defer cancel()
	request, err := json.Marshal(q)
	members := h.Router.State().Members
	for i := 0; err == nil && i < len(members) && ctx.Err() == nil; i++ {
		if members[i].State == control.Active && h.tell(ctx, members[i].ID, request) == nil {
			return
		}
	}
}

func (h *Handle) tell(ctx context.Context, member control.MemberID, request []byte) error {
	ctx, cancel := context.WithTimeout(ctx, zeroFieldTimeout/2)
	defer cancel()
	svc, err := h.Router.Member(ctx, member)
	if err == nil {
		_, err = svc.Operate(ctx, request)
	}
	return err
}
