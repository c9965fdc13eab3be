package resp

import (
	"errors"
	"strings"

	"github.com/spacegrid/spacegrid/gateway/internal/functions"
	"github.com/spacegrid/spacegrid/grid/space"
)

// EVAL and SCRIPT.
//
// A script runs on the overlay of a transaction, and only its effects enter the log. So it may use any
// keys, need not be deterministic, and runs again if it loses a conflict. It runs in this port, unless the
// leader of its keys can run it: see commands_script_leader.go.

// scripting is the group of EVAL and SCRIPT.
const scripting Group = "scripting"

const (
	textNoScript      = "NOSCRIPT No matching script. Please use EVAL."
	textWritingScript = "ERR Can not execute a script with write flag using *_ro command."
)

func scriptCommands() []Spec {
	const eval = NoScript | Stale | MovableKeys
	return []Spec{
		{"eval", -3, eval, noKeys, scripting, "2.6.0", "Runs a Lua script atomically.", nil},
		{"eval_ro", -3, eval | ReadOnly, noKeys, scripting, "7.0.0", "Runs a Lua script that only reads.", nil},
		{"evalsha", -3, eval, noKeys, scripting, "2.6.0", "Runs a loaded script atomically.", nil},
		{"evalsha_ro", -3, eval | ReadOnly, noKeys, scripting, "7.0.0", "Runs a loaded script that only reads.", nil},
		{"script", -2, 0, noKeys, scripting, "2.6.0", "Commands about loaded scripts.", []Spec{
			{"script|exists", -3, NoScript, noKeys, scripting, "2.6.0", "Tells which scripts are loaded.", nil},
			{"script|flush", -2, NoScript, noKeys, scripting, "2.6.0", "Removes all loaded scripts.", nil},
			{"script|help", 2, anytime, noKeys, scripting, "5.0.0", "Lists the subcommands.", nil},
			{"script|kill", 2, NoScript | AllowBusy, noKeys, scripting, "2.6.0", "Accepted for compatibility: a script ends at its limits.", nil},
			{"script|load", 3, NoScript | Stale, noKeys, scripting, "2.6.0", "Stores a script for all members, and returns its SHA-1.", nil},
		}},
	}
}

func scriptActions() map[string]commandAction {
	eval := commandAction{standalone: evalStandalone, onOverlay: evalOnOverlay}
	return map[string]commandAction{
		"eval": eval, "eval_ro": eval, "evalsha": eval, "evalsha_ro": eval,
		"script|exists": {standalone: scriptExists, onOverlay: scriptExists},
		"script|flush":  {local: scriptFlush},
		"script|help":   {local: help},
		"script|kill":   {local: func(cs *connState, _ Command) { cs.error("NOTBUSY No scripts in execution right now.") }},
		"script|load":   {standalone: scriptLoad, onOverlay: scriptLoad},
	}
}

// isEval reports whether a command runs a script or a function.
func (s *Spec) isEval() bool { return s.Group == scripting && s.Flags&MovableKeys != 0 }

// splitEval returns the declared keys and the other arguments of a script.
func splitEval(c Command) (keys, args [][]byte, refusal string) {
	rest := c.Args[3:]
	switch n, ok := integer(c.Args[2]); {
	case !ok:
		return nil, nil, textNotInteger
	case n > int64(len(rest)):
		return nil, nil, "ERR Number of keys can't be greater than number of args"
	case n < 0:
		return nil, nil, "ERR Number of keys can't be negative"
	default:
		return rest[:n], rest[n:], ""
	}
}

func evalOnOverlay(cs *connState, c Command) {
	spec, _ := cs.commands.table.Resolve(c)
	keys, args, refusal := splitEval(c)
	if refusal != "" {
		cs.error(refusal)
		return
	}
	s, err := cs.scriptOf(spec, c)
	switch readOnly := spec.Flags&ReadOnly != 0; {
	case err != nil:
		cs.failScript(err)
	case s == nil:
		cs.error(textNoScript)
	case readOnly && s.hasShebang && !s.noWrites:
		cs.error(textWritingScript)
	default:
		cs.runScript(scriptCall{script: s, keys: keys, args: args, readOnly: readOnly || s.noWrites})
	}
}

// scriptOf returns the script of EVAL or EVALSHA, or nil if it is not loaded.
func (cs *connState) scriptOf(spec *Spec, c Command) (*script, error) {
	switch {
	case cs.forwarded != nil:
		return cs.forwarded, nil
	case strings.HasPrefix(spec.Name, "evalsha"):
		return cs.findScript(strings.ToLower(string(c.Args[1])))
	}
	return cs.commands.scripts.compile(c.Args[1])
}

// failScript replies with the reason why a script or a library cannot be compiled, stored or fetched.
func (cs *connState) failScript(err error) {
	if invalid, ok := errors.AsType[*invalidScriptError](err); ok {
		cs.error("ERR " + invalid.reason)
		return
	}
	if refused, ok := errors.AsType[*functions.RefusedError](err); ok {
		cs.error("ERR " + refused.Reason)
		return
	}
	cs.fail(err)
}

func scriptLoad(cs *connState, c Command) {
	s, err := cs.commands.scripts.compile(c.Args[2])
	if err == nil {
		err = cs.storeScript(s, c.Args[2])
	}
	if err != nil {
		cs.failScript(err)
		return
	}
	cs.out.BulkString(s.digest)
}

// scriptExists asks the grid about loaded scripts, because the client may send EVALSHA to another member,
// and this member's cache may have outlived a SCRIPT FLUSH.
func scriptExists(cs *connState, c Command) {
	found := make([]bool, len(c.Args)-2)
	for i, arg := range c.Args[2:] {
		digest := strings.ToLower(string(arg))
		if s := cs.commands.scripts.get(digest); s != nil && !s.stored.Load() {
			found[i] = true
			continue
		}
		_, err := cs.storedScript(digest)
		if found[i] = err == nil; err != nil && !errors.Is(err, space.ErrNotFound) {
			cs.fail(err)
			return
		}
	}
	cs.out.Array(len(found))
	for _, exists := range found {
		cs.replyBool(exists, nil)
	}
}

func scriptFlush(cs *connState, c Command) {
	if len(c.Args) > 3 || len(c.Args) == 3 && !isWord(c.Args[2], "SYNC") && !isWord(c.Args[2], "ASYNC") {
		cs.error("ERR SCRIPT FLUSH only support SYNC|ASYNC option")
		return
	}
	if err := cs.clearScripts(); err != nil {
		cs.fail(err)
		return
	}
	cs.out.OK()
}
