package resp

import (
	"context"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/service/hosting"
)

// scriptMemoryWait limits one wait of a script for the memory of others. It is well below the timeout of a command,
// whose error would blame the cluster.
const scriptMemoryWait = 5 * time.Second

// valueReserveBytes is how many bytes of stored values a script uses between two reservations, so that small scripts
// never touch the shared pool.
const valueReserveBytes = 128 << 10

var errScriptMemory = &space.Error{
	Code: space.CodeFull, Detail: "the member has no memory left for scripts",
	Hint: "the script had no effect: retry, run fewer large scripts at once, or raise --max-memory",
}

// reserve is lua.Config.Reserve. It takes memory from the pool that all scripts of the member share, and waits for
// other scripts to end if there is none. A script that others wait for does not wait: it runs again by itself.
func (r *scriptRunner) reserve(bytes int) error {
	cs := r.cs
	switch {
	case r.memory.TryGrow(int64(bytes)):
		return nil
	case cs.forwarded != nil:
		return hosting.ErrPortBusy
	case cs.followsUncommitted:
		return errEndsSharedCommit
	}
	ctx, cancel := context.WithTimeout(cs.ctx, scriptMemoryWait)
	defer cancel()
	began := time.Now()
	if r.memory.Grow(ctx, int64(bytes)) != nil {
		return errScriptMemory
	}
	cs.overlay.waited += time.Since(began)
	return nil
}

// chargeValues counts stored values that a command has copied, against the run's limit and the shared pool.
func (r *scriptRunner) chargeValues(bytes int) error {
	if r.loaded, r.unreserved = r.loaded+bytes, r.unreserved+bytes; r.loaded > scriptValueBytes {
		return errScriptValues
	}
	if r.unreserved < valueReserveBytes || r.cs.commands.scriptMemory == nil {
		return nil
	}
	bytes, r.unreserved = r.unreserved, 0
	return r.reserve(bytes)
}
