package handle

import (
	"context"
	"errors"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/typed"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/entry/declared"
)

// A remote handle validates writes against definitions that may be refreshEvery old. So it could refuse what has become
// valid meanwhile, such as a new label of an enum. Before it reports a refusal, it therefore fetches the definitions again.

const (
	// confirmEvery is the least time between two such fetches, so that many invalid writes do not load the control group.
	confirmEvery = 100 * time.Millisecond
	// confirmTimeout limits a fetch. The refusal stands if no member answers.
	confirmTimeout = time.Second
)

// refusalFetcher lets concurrent refusals share one fetch.
type refusalFetcher struct {
	// turn holds a token during the fetch, for which the others wait. Waiting for a mutex would stop the virtual clock
	// of a test, and with it the fetch.
	turn chan struct{}
	last time.Time
}

// Outdated reports whether err is a refusal that may rest on outdated definitions: those of the state with the given version.
// The handle then has the current ones. It blocks for up to confirmTimeout, but only if err matches space.ErrInvalid.
func (r *Remote) Outdated(err error, version uint64) bool {
	if !errors.Is(err, space.ErrInvalid) {
		return false
	}
	r.refusals.turn <- struct{}{}
	defer func() { <-r.refusals.turn }()
	if time.Since(r.refusals.last) >= confirmEvery {
		ctx, cancel := context.WithTimeout(context.Background(), confirmTimeout)
		defer cancel()
		_ = r.topology.Agree(ctx) // after a failure the version is the same
		r.refusals.last = time.Now()
	}
	return r.State().Version != version
}

// Validated returns the result of validate, which uses the handle's definitions. It calls that a second time if they were
// [Remote.Outdated], and blocks as that does. On a member r is nil, and validate runs once.
func Validated[T any](r *Remote, validate func() (T, error)) (T, error) {
	if r == nil {
		return validate()
	}
	version := r.State().Version
	valid, err := validate()
	if r.Outdated(err, version) {
		return validate()
	}
	return valid, err
}

// ValidatedKey is [Validated] for a result of typed.Codec.KeyArgument, which holds its own error.
func ValidatedKey(r *Remote, argument func() any) any {
	key, _ := Validated(r, func() (any, error) {
		key := argument()
		_, err := typed.Key(key)
		return key, err
	})
	return key
}

// Conform is declared.Conform with the current definition of the operation's space, which may be missing. It blocks as [Validated] does.
func (r *Remote) Conform(op *space.Op) error {
	r.KeepCurrent()
	conformed, err := Validated(r, func() (space.Op, error) {
		conformed := *op
		def, ok := r.State().SpaceByID(op.Space)
		if !ok {
			return conformed, nil // the partition reports the missing space
		}
		err := declared.Conform(def, &conformed)
		return conformed, err
	})
	*op = conformed
	return err
}
