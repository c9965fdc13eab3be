//go:build proof

package crowd

import (
	"context"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"net/http"
	"time"

	"github.com/spacegrid/spacegrid/internal/sys/backoff"
)

// visitor is one who waits as told, and buys at once when admitted. Only its own goroutine writes it.
type visitor struct {
	id     int
	ticket string
	number int64
	// placed is the answer with the first ticket, admitted the one that admits, and waits all that do not.
	placed, admitted answer
	waits            []answer
	bought           answer
	// faults counts what must not happen.
	faults map[string]int
}

// numberOf returns the number in a ticket. Without a shuffle it is also the position.
func numberOf(ticket string) int64 {
	b, _ := base64.RawURLEncoding.DecodeString(ticket)
	return int64(binary.BigEndian.Uint64(b[9:]))
}

// visit returns when the visitor has bought, or has been told that all is sold.
func (v *visitor) visit(ctx context.Context, b *balancer, soldOut <-chan struct{}) {
	for v.admitted.status == 0 && ctx.Err() == nil {
		a := b.ask(ctx, v, "")
		v.note(&a)
		if a.status == http.StatusGone {
			return
		} else if a.status == http.StatusOK {
			break
		}
		select {
		case <-time.After(a.retry):
		case <-soldOut: // all come back at once, instead of within half a minute
			soldOut = nil
		}
	}
	for ctx.Err() == nil {
		v.bought = b.ask(ctx, v, fmt.Sprintf(`{"show":"gala","buyer":%d}`, v.id))
		switch v.bought.status {
		case http.StatusOK:
			return
		case 0, http.StatusBadGateway, http.StatusGatewayTimeout: // its process was killed
		default:
			if v.bought.Refusal == "sold-out" {
				return
			}
			v.fault(fmt.Sprint("an admitted buyer got ", v.bought.status, " ", v.bought.Refusal))
			if v.bought.status != http.StatusServiceUnavailable {
				return
			}
		}
		backoff.Pause(ctx, v.bought.retry)
	}
}

func (v *visitor) note(a *answer) {
	switch {
	case a.ticket == "" && v.ticket != "" && a.status != 0:
		v.fault(fmt.Sprint("a visitor with a place got ", a.status, " ", a.Refusal))
		return
	case a.ticket == "":
		return
	case v.ticket == "":
		v.placed, v.number = *a, numberOf(a.ticket)
	case numberOf(a.ticket) != v.number || a.Replaced != "":
		v.fault("a visitor lost the place")
	}
	v.ticket = a.ticket
	if a.status == http.StatusOK {
		v.admitted = *a
	} else {
		v.waits = append(v.waits, answer{worker: a.worker, sent: a.sent})
	}
}

func (v *visitor) fault(what string) {
	if v.faults == nil {
		v.faults = map[string]int{}
	}
	v.faults[what]++
}
