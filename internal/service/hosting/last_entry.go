package hosting

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/service/errcode"
)

// maxNotedKeyBytes limits the part of a key that an error shows.
const maxNotedKeyBytes = 64

// LastEntry is the entry at which a run has last met an outcome such as ErrNotFound. Those errors are sentinels without a
// space or a key, because most are handled and must not allocate. If the function returns one, this adds both.
type LastEntry struct {
	mu    sync.Mutex // guards the rest, since a service may use its context on several goroutines
	code  space.Code
	space string
	key   [maxNotedKeyBytes]byte
	size  int // of the whole key; 0 for a search
}

type lastEntryKey struct{}

// LastEntryOf returns that of the run that a context is derived from, or nil.
func LastEntryOf(ctx context.Context) *LastEntry {
	l, _ := ctx.Value(lastEntryKey{}).(*LastEntry)
	return l
}

// Note records the error of an operation, if it is an outcome without a detail. l may be nil.
func (l *LastEntry) Note(spaceName string, key []byte, err error) {
	e, ok := err.(*space.Error) //nolint:errorlint // whoever wraps it has added what it knows
	if l == nil || !ok || e.Detail != "" || errcode.OfOutcome(e.Code) == "" {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.code, l.space, l.size = e.Code, spaceName, len(key)
	copy(l.key[:], key)
}

// Explain adds the entry to a function's error, if that is the noted outcome.
func (l *LastEntry) Explain(err error) error {
	e, ok := errors.AsType[*space.Error](err)
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case !ok || e.Detail != "" || e.Code != l.code:
		return err
	case l.size == 0:
		return fmt.Errorf("%w (last in a search of space %q)", err, l.space)
	case l.size > maxNotedKeyBytes:
		return fmt.Errorf("%w (last at key %q… of space %q)", err, string(l.key[:]), l.space)
	}
	return fmt.Errorf("%w (last at key %q of space %q)", err, string(l.key[:l.size]), l.space)
}

// ServiceRun is the context of one run of a service.
type ServiceRun struct {
	context.Context //nolint:containedctx // it is one

	Task *Task
	Last LastEntry
}

// Value implements context.Context.
func (r *ServiceRun) Value(key any) any {
	switch key {
	case taskKey{}:
		return r.Task
	case lastEntryKey{}:
		return &r.Last
	}
	return r.Context.Value(key)
}
