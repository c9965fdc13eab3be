package resp

import (
	"crypto/sha1" //nolint:gosec // the protocol names scripts by SHA-1
	"encoding/hex"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/spacegrid/spacegrid/gateway/internal/functions"
	"github.com/spacegrid/spacegrid/gateway/internal/lua"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/network/access"
)

// SCRIPT LOAD stores a script's source in a system space, so that every member can run it. EVAL only puts
// it into this member's cache: some programs build a new script for each call.

const (
	// scriptSpace holds the sources of loaded scripts by their digests. Only members read and write it.
	scriptSpace = access.ScriptSpace
	// maxScriptBytes limits a source, and maxStoredScripts the scripts in scriptSpace.
	maxScriptBytes   = 256 << 10
	maxStoredScripts = 4096
	// scriptCacheBytes limits the sources whose compiled form a member keeps, which is some ten times larger.
	// Each counts scriptOverhead more.
	scriptCacheBytes = 4 << 20
	scriptOverhead   = 256
	// digestLength is the number of hexadecimal digits of a digest.
	digestLength = 2 * sha1.Size
	// scriptChunk is the name of a script in error messages.
	scriptChunk = "user_script"
)

// invalidScriptError says why a source is not accepted.
type invalidScriptError struct{ reason string }

func (e *invalidScriptError) Error() string { return "resp: " + e.reason }

// script is a compiled script.
type script struct {
	digest  string // the SHA-1 of the source, in lower case
	source  string
	program *lua.Program
	size    int // in the cache
	// library is nil unless this is a library of functions. Its digest then starts with libraryMark.
	library *functions.Library
	// hasShebang means that the source starts with #!lua, and noWrites that it has the flag no-writes there.
	hasShebang, noWrites bool
	// stored means that the source has been in scriptSpace.
	stored atomic.Bool
	// portRuns is the number of its next runs that do not try a leader.
	portRuns atomic.Int32
}

func digestOf(source []byte) string {
	sum := sha1.Sum(source) //nolint:gosec // see the import
	return hex.EncodeToString(sum[:])
}

// cutShebang reads the flags of a script, and returns the source without them.
func (s *script) cutShebang(source string) (string, error) {
	if s.hasShebang = strings.HasPrefix(source, "#!"); !s.hasShebang {
		return source, nil
	}
	end := strings.IndexByte(source, '\n')
	if end < 0 {
		return "", &invalidScriptError{"Invalid script shebang"}
	}
	words := strings.Fields(source[:end])
	if words[0] != "#!lua" {
		return "", &invalidScriptError{"Unexpected engine in script shebang: " + words[0]}
	}
	for _, word := range words[1:] {
		flags, ok := strings.CutPrefix(word, "flags=")
		if !ok {
			return "", &invalidScriptError{"Unknown lua shebang option: " + word}
		}
		for flag := range strings.SplitSeq(flags, ",") {
			switch flag {
			case "no-writes":
				s.noWrites = true
			case "", "allow-oom", "allow-stale", "no-cluster", "allow-cross-slot-keys":
			default:
				return "", &invalidScriptError{"Unexpected flag in script shebang: " + flag}
			}
		}
	}
	return source[end:], nil
}

// scriptCache holds the compiled scripts of a port. When it is full, it evicts scripts at random. The zero
// value is ready to use.
type scriptCache struct {
	mu       sync.RWMutex
	byDigest map[string]*script
	bytes    int
}

// get returns a cached script, or nil.
func (sc *scriptCache) get(digest string) *script {
	sc.mu.RLock()
	defer sc.mu.RUnlock()
	return sc.byDigest[digest]
}

// compile returns the script with the given source. The error is an *invalidScriptError.
func (sc *scriptCache) compile(source []byte) (*script, error) {
	if len(source) > maxScriptBytes {
		return nil, &invalidScriptError{fmt.Sprintf("a script has at most %d KiB (pass its data as arguments)", maxScriptBytes>>10)}
	}
	digest := digestOf(source)
	if s := sc.get(digest); s != nil {
		return s, nil
	}
	s := &script{digest: digest, source: string(source), size: len(source) + scriptOverhead}
	body, err := s.cutShebang(s.source)
	if err != nil {
		return nil, err
	}
	if s.program, err = lua.Compile(scriptChunk, body); err != nil {
		return nil, &invalidScriptError{"Error compiling script (new function): " + err.Error()}
	}
	return sc.add(s), nil
}

// add caches s, and returns it or the equal script that is cached already.
func (sc *scriptCache) add(s *script) *script {
	sc.mu.Lock()
	defer sc.mu.Unlock()
	if known := sc.byDigest[s.digest]; known != nil {
		return known
	}
	for digest, victim := range sc.byDigest {
		if sc.bytes+s.size <= scriptCacheBytes {
			break
		}
		delete(sc.byDigest, digest)
		sc.bytes -= victim.size
	}
	if sc.byDigest == nil {
		sc.byDigest = map[string]*script{}
	}
	sc.byDigest[s.digest] = s
	sc.bytes += s.size
	return s
}

func (sc *scriptCache) clear() {
	sc.mu.Lock()
	defer sc.mu.Unlock()
	sc.byDigest, sc.bytes = nil, 0
}

// findScript returns the script with a digest, or nil if it is neither cached nor stored.
func (cs *connState) findScript(digest string) (*script, error) {
	if s := cs.commands.scripts.get(digest); s != nil {
		return s, nil
	}
	source, err := cs.storedScript(digest)
	switch {
	case isNotFound(err):
		return nil, nil
	case err != nil:
		return nil, err
	}
	s, err := cs.commands.scripts.compile(source)
	if err == nil {
		s.stored.Store(true)
	}
	return s, err
}

// storedScript returns the source of a loaded script, or ErrNotFound.
func (cs *connState) storedScript(digest string) ([]byte, error) {
	if len(digest) != digestLength {
		return nil, space.ErrNotFound
	}
	defer cs.asMember()()
	def, err := cs.commands.grid.Describe(cs.ctx, scriptSpace)
	switch {
	case errors.Is(err, grid.ErrNoSpace):
		return nil, space.ErrNotFound
	case err != nil:
		return nil, err
	}
	b := cs.commands.grid.NewBatch()
	at := b.Get(def.ID, []byte(digest))
	cs.run(b)
	e, err := b.Entry(at)
	if err == nil && digestOf(e.Value) != digest {
		return nil, space.ErrNotFound // an administrator has overwritten it, and SCRIPT LOAD repairs that
	}
	return e.Value, err
}

// storeScript stores the source of s unless it is there already. Concurrent calls may exceed
// maxStoredScripts by their number.
func (cs *connState) storeScript(s *script, source []byte) error {
	_, err := cs.storedScript(s.digest)
	if isNotFound(err) {
		err = cs.writeScript(s.digest, source)
	}
	if err == nil {
		s.stored.Store(true)
	}
	return err
}

func (cs *connState) writeScript(digest string, source []byte) error {
	defer cs.asMember()()
	g := cs.commands.grid
	def, err := g.Describe(cs.ctx, scriptSpace)
	if errors.Is(err, grid.ErrNoSpace) {
		def, err = g.CreateSpace(cs.ctx, space.Definition{Name: scriptSpace, Shape: space.ShapeBytes})
	}
	if err != nil {
		return err
	}
	n, err := g.CountAll(cs.ctx, def.ID)
	if err == nil && n >= maxStoredScripts {
		err = cs.evictScripts(def.ID, cs.partitionOf(def.ID, []byte(digest)), int(n)-maxStoredScripts+1)
	}
	if err != nil {
		return err
	}
	b := g.NewBatch()
	at := b.Set(def.ID, []byte(digest), source)
	cs.run(b)
	_, err = b.Result(at)
	return err
}

// evictScripts removes up to n of the oldest scripts in a partition, or in the next one that has any. A refusal
// instead would let one client stop SCRIPT LOAD for all. Clients load a script again when they get NOSCRIPT.
func (cs *connState) evictScripts(id space.ID, from space.PartitionID, n int) error {
	g := cs.commands.grid
	cs.commands.scriptsEvicted.Do(func() {
		cs.commands.config.Logger.Warn("SCRIPT LOAD now evicts old scripts; pass data as arguments instead of loading a script for each value", "limit", maxStoredScripts)
	})
	for i := range g.Partitions() {
		b := g.NewBatch()
		at := b.DoIn(space.PartitionID((int(from)+i)%g.Partitions()), space.Op{Code: space.OpClear, Space: id, Limit: min(n, clearPage)})
		cs.run(b)
		if r, err := b.Result(at); err != nil || r.Count > 0 {
			return err
		}
	}
	return nil
}

// clearScripts removes the loaded scripts and empties this member's cache.
func (cs *connState) clearScripts() error {
	defer cs.commands.scripts.clear()
	defer cs.asMember()()
	def, err := cs.commands.grid.Describe(cs.ctx, scriptSpace)
	switch {
	case errors.Is(err, grid.ErrNoSpace):
		return nil
	case err != nil:
		return err
	}
	return cs.clearSpace(def.ID)
}
