package web

import (
	"context"
	"errors"
	"math"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
)

// noVersion is a version that no entry reaches.
const noVersion grid.Version = math.MaxInt64

// precondition turns the conditional headers of RFC 9110 into what the space
// checks itself: If-Match with versions or *, If-None-Match with *.
func (s *Server) precondition(r *http.Request, op *space.Op) (conditional bool, err error) {
	match, none := headerList(r, "If-Match"), r.Header.Get("If-None-Match")
	switch {
	case match != "" && none != "":
		return false, invalid("If-Match and If-None-Match exclude each other", "")
	case none != "" && op.Code != space.OpWrite:
		return false, invalid("If-None-Match makes no sense here", "an entry that is absent cannot be changed or removed")
	case none == "*":
		op.Mode = space.ModeInsert
	case none != "":
		return false, invalid("If-None-Match of a write is *", "it asks for the key to be absent")
	case match == "*":
		op.Mode = space.ModeUpdate
	case match != "":
		versions, ok := parseETags(match)
		if !ok {
			return false, invalid("If-Match is not a version", `send the ETag of the entry, such as "42"`)
		}
		if op.Match, err = s.versionAmong(r.Context(), op, versions); err != nil {
			return false, err
		}
	default:
		return false, nil
	}
	return true, nil
}

// parseETags returns the versions in a list of entity tags; ok is false if it is no such
// list. Weak tags, and those that etag has not made, stand for none.
func parseETags(list string) (versions []grid.Version, ok bool) {
	for {
		if list = strings.TrimLeft(list, ", \t"); list == "" {
			return versions, ok
		}
		prefix, rest, _ := strings.Cut(list, `"`)
		var tag string
		if tag, list, ok = strings.Cut(rest, `"`); !ok || prefix != "" && prefix != "W/" {
			return nil, false
		}
		if v, err := strconv.ParseUint(tag, 10, 64); err == nil && v != 0 && prefix == "" {
			versions = append(versions, grid.Version(v))
		}
	}
}

// versionAmong returns the one version that an operation has to find. Of several that is the
// one which the entry has now: it never returns to an earlier one.
func (s *Server) versionAmong(ctx context.Context, op *space.Op, versions []grid.Version) (grid.Version, error) {
	switch len(versions) {
	case 0:
		return noVersion, nil
	case 1:
		return versions[0], nil
	}
	b := s.grid.NewBatch()
	at := b.Get(op.Space, op.Key)
	if err := s.grid.Run(ctx, b); err != nil {
		return 0, err
	}
	switch e, err := b.Entry(at); {
	case err == nil && slices.Contains(versions, e.Version):
		return e.Version, nil
	case err == nil, errors.Is(err, grid.ErrNotFound):
		return noVersion, nil
	default:
		return 0, err
	}
}

// failedPrecondition makes a refusal that a conditional header has asked for the
// one status that HTTP has for it. Name and code still say which it was.
func failedPrecondition(err error) error {
	if !errors.Is(err, grid.ErrExists) && !errors.Is(err, grid.ErrConflict) && !errors.Is(err, grid.ErrNotFound) {
		return err
	}
	p := problemOf(err)
	p.Status = http.StatusPreconditionFailed
	return p
}

// notModified reports whether the client has this version already.
func notModified(r *http.Request, v grid.Version) bool {
	tag := etag(v)
	for candidate := range strings.SplitSeq(headerList(r, "If-None-Match"), ",") {
		candidate = strings.TrimSpace(candidate)
		if candidate == "*" || v != 0 && strings.TrimPrefix(candidate, "W/") == tag {
			return true
		}
	}
	return false
}
