package dispatch

import (
	"context"

	"github.com/spacegrid/spacegrid/internal/network/access"
)

// keyRequest asks a member for the key of a method's request.
type keyRequest struct {
	Unit    string `json:"unit"`
	Handler string `json:"handler"`
	Request []byte `json:"request"`
}

// LocalKey returns the key that a method of this process routes a request by. The method's own types decode the
// request, so the key is the one that a Go caller would send. It returns nil if the process has no such method or the
// request has no key, and a refusal if the request is malformed. It does not block.
func (d *Dispatcher) LocalKey(ctx context.Context, unit, handler string, request []byte) ([]byte, error) {
	r := d.deriveKey(ctx, keyRequest{unit, handler, request})
	if r.Status != OK {
		return nil, d.errorOf(r)
	}
	return r.Body, nil
}

// Key is LocalKey, except that a client asks a member, and that a unit which is being deployed is an error.
func (d *Dispatcher) Key(ctx context.Context, unit, handler string, request []byte) ([]byte, error) {
	q := keyRequest{unit, handler, request}
	return d.request(ctx, func(ctx context.Context) Reply { return d.answerKey(ctx, q) }, func(ctx context.Context) Reply {
		if r := d.askToRead(ctx, encodeJSON(kindKey, q)); r.Status != statusInvalid {
			return r
		}
		return Reply{} // the member is older
	})
}

func (d *Dispatcher) answerKey(ctx context.Context, q keyRequest) Reply {
	_, expected := d.cfg.Self.Lookup(q.Unit, q.Handler)
	r := d.deriveKey(ctx, q)
	if expected && r.Status == OK && len(r.Body) == 0 {
		return failure(statusDeclined, "unit %s is not deployed yet", q.Unit)
	}
	return r
}

func (d *Dispatcher) deriveKey(ctx context.Context, q keyRequest) Reply {
	if err := access.From(ctx).Check(access.Need{Right: access.Call, Name: q.Unit}); err != nil {
		return replyOf(err)
	}
	var derive func([]byte) ([]byte, error)
	d.mu.Lock()
	if u := d.units[q.Unit]; u != nil && u.hosted != nil {
		derive = u.hosted.spec.Keys[q.Handler]
	}
	d.mu.Unlock()
	if derive == nil {
		return Reply{}
	}
	key, err := derive(q.Request)
	if err != nil {
		return failure(Refused, "%v", err)
	}
	return Reply{Body: key}
}
