package web

import (
	"encoding/json"
	"fmt"
	"net/http"
	"time"

	"github.com/spacegrid/spacegrid/gateway/form"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
)

// claimEntries hides entries for a while, one if nothing is said, and answers with
// them and their tokens; none is an error.
func (s *Server) claimEntries(w http.ResponseWriter, r *http.Request) error {
	q := struct {
		matchRequest
		Key   json.RawMessage `json:"key"`   // of the entry, instead of a filter
		Lease string          `json:"lease"` // how long the claim lasts
	}{matchRequest: matchRequest{Limit: 1}}
	if err := readJSON(r, &q); err != nil {
		return err
	}
	f, err := q.filter()
	switch {
	case err != nil:
		return err
	case len(q.Key) > 0 && f != nil:
		return invalid("a claim is of a key or of what matches, not of both", "")
	case q.Local:
		return invalid("a claim is never local", "")
	case q.Archive:
		return notArchived()
	case q.Limit < 1 || q.Limit > maxTake:
		return invalid(fmt.Sprintf("a claim is of 1 to %d entries", maxTake), "repeat it for more")
	}
	o := grid.ClaimOptions{Limit: q.Limit, AllowScan: q.AllowScan}
	if o.Lease, err = claimLease(q.Lease); err != nil {
		return err
	}
	wait, ctx, end, err := s.waitContext(w, r, q.WaitMS)
	if err != nil {
		return err
	}
	o.Wait = wait
	var claims []*grid.Claim
	if len(q.Key) > 0 {
		var key []byte
		if key, err = parseKey(q.Key); err == nil {
			claims = make([]*grid.Claim, 1)
			claims[0], err = s.grid.Claim(ctx, r.PathValue("space"), key, o)
		}
	} else {
		claims, err = s.grid.ClaimMatch(ctx, r.PathValue("space"), f, o)
	}
	a := matchResponse{cut: end(err)}
	switch {
	case len(q.Key) > 0 && a.cut != nil:
		return a.cut
	case len(claims) == 0:
		return nothingMatches(a.cut)
	case len(q.Key) == 0:
		a.more = a.cut != nil || form.More(r.Context(), s.grid, r.PathValue("space"), f, q.AllowScan, nil)
	}
	for _, c := range claims {
		if err := a.add(&c.Entry); err != nil {
			return err
		}
		a.body = fmt.Appendf(a.body[:len(a.body)-1], `,"token":"%s","attempts":%d,"claim_ms":%d}`, c.Token, c.Attempts, c.Lease.Milliseconds())
	}
	return a.send(w)
}

// claimHolderRequest is the body of a request from the holder of a claim.
type claimHolderRequest struct {
	Key   json.RawMessage `json:"key"`
	Token string          `json:"token"`
}

func (q *claimHolderRequest) parse() (key []byte, t grid.Token, err error) {
	if key, err = parseKey(q.Key); err != nil {
		return nil, t, err
	}
	t, err = grid.ParseToken(q.Token)
	return key, t, err
}

// parseKey reads a key: a string, a number, or the object that stands for bytes.
func parseKey(text json.RawMessage) ([]byte, error) {
	if len(text) == 0 {
		return nil, invalid("the key is missing", "")
	}
	value, err := msgp.FromJSON(nil, text)
	if err != nil {
		return nil, err
	}
	return grid.KeyOf(value)
}

// claimLease reads how long a claim lasts; none is the space's own.
func claimLease(text string) (time.Duration, error) {
	d, err := parseLease(text)
	if err == nil && d < 0 {
		err = invalid("a claim does not last forever", "extend it")
	}
	return d, err
}

// settle carries out what the holder of a claim asks for.
func settle(w http.ResponseWriter, r *http.Request, q any, held *claimHolderRequest, do func(key []byte, t grid.Token) error) error {
	if err := readJSON(r, q); err != nil {
		return err
	}
	key, t, err := held.parse()
	if err != nil {
		return err
	}
	if err := do(key, t); err != nil {
		return err
	}
	w.WriteHeader(http.StatusNoContent)
	return nil
}

// ack removes an entry that was claimed.
func (s *Server) ack(w http.ResponseWriter, r *http.Request) error {
	var q claimHolderRequest
	return settle(w, r, &q, &q, func(key []byte, t grid.Token) error {
		return s.grid.Ack(r.Context(), r.PathValue("space"), key, t)
	})
}

// nack shows an entry that was claimed again, changed if there are mutations.
func (s *Server) nack(w http.ResponseWriter, r *http.Request) error {
	var q struct {
		claimHolderRequest
		DelayMS   int             `json:"delay_ms"`
		Uncounted bool            `json:"uncounted"`
		Mutations json.RawMessage `json:"mutations"`
	}
	return settle(w, r, &q, &q.claimHolderRequest, func(key []byte, t grid.Token) error {
		if q.DelayMS < 0 {
			return invalid("delay_ms is negative", "")
		}
		var parts []grid.ChangePart
		if len(q.Mutations) > 0 {
			ms, err := s.parseMutations(r, q.Mutations)
			if err != nil {
				return err
			}
			parts = form.Changes(ms)
		}
		o := grid.NackOptions{Delay: time.Duration(q.DelayMS) * time.Millisecond, Uncounted: q.Uncounted}
		return s.grid.Nack(r.Context(), r.PathValue("space"), key, t, o, parts...)
	})
}

// extend makes a claim last from now on.
func (s *Server) extend(w http.ResponseWriter, r *http.Request) error {
	var q struct {
		claimHolderRequest
		Lease string `json:"lease"`
	}
	return settle(w, r, &q, &q.claimHolderRequest, func(key []byte, t grid.Token) error {
		lease, err := claimLease(q.Lease)
		if err != nil {
			return err
		}
		return s.grid.Extend(r.Context(), r.PathValue("space"), key, t, lease)
	})
}
