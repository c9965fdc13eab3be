package resp

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/gateway/internal/functions"
	"github.com/spacegrid/spacegrid/gateway/internal/lua"
	"github.com/spacegrid/spacegrid/gateway/resp/internal/protocol"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/sys/admission"
	"github.com/spacegrid/spacegrid/internal/sys/budget"
)

// The limits of one run of a script. A script that exceeds one has no effect.
const (
	scriptSteps = 50_000_000
	scriptBytes = 64 << 20
	// scriptValueBytes limits the stored values that its commands use, since the overlay copies each, also to delete it.
	scriptValueBytes = 256 << 20
	// scriptTime limits the time until its last call of a command, which the steps do not bound. Waits for
	// a leader or a key do not count; the deadline of the transaction bounds them.
	scriptTime = 5 * time.Second
	// commandSteps is the cost of calling a command.
	commandSteps = 200
	// numberBytes is the longest text of a number in a command.
	numberBytes = len("-1.2345678901234567e-308")
)

var (
	errScriptSteps  = fmt.Errorf("the script exceeded %d million steps and had no effect (split its work)", scriptSteps/1_000_000)
	errScriptBytes  = fmt.Errorf("the script allocated more than %d MiB and had no effect (split its work)", scriptBytes>>20)
	errScriptValues = fmt.Errorf("the script used keys whose values have more than %d MiB together, and had no effect (use fewer keys at a time)", scriptValueBytes>>20)
	errScriptTime   = fmt.Errorf("the script ran for more than %v and had no effect (split its work)", scriptTime)
)

// scriptRunner connects scripts to a connection's overlay. Its library is bound to it, and is costly to
// build, so runners are pooled. Scripts cannot change the library, so nothing passes from run to run.
type scriptRunner struct {
	globals, libraryGlobals *lua.Table
	yield                   func() error    // takeSlice, bound once
	reserveMemory           func(int) error // reserve, bound once
	// replies receives the reply of a called command from writer, whose protocol is that of redis.setresp.
	replies txnReplies
	writer  Writer
	scriptRun
}

// scriptRun is the state of one run.
type scriptRun struct {
	cs       *connState
	readOnly bool
	started  time.Time
	memory   budget.Reservation
	slice    admission.Slice
	// loaded is the size of the stored values that the run has used, and unreserved the part that memory does not cover yet.
	loaded, unreserved int
	// registry is set while the top level of a library runs.
	registry *functions.Registry
}

// scriptCall is a script or a function with its arguments.
type scriptCall struct {
	*script
	function   string // of a library
	keys, args [][]byte
	readOnly   bool
}

var scriptRunners = sync.Pool{New: func() any {
	r := &scriptRunner{}
	r.globals, r.libraryGlobals, r.yield = lua.NewRecord("redis", redisTable(r.natives())), r.newLibraryGlobals(), r.takeSlice
	r.reserveMemory = r.reserve
	protocol.Reuse(&r.writer, &r.replies)
	return r
}}

// runScript runs a script on the overlay and replies. An error of the script is a reply, and its earlier
// writes stay. Any other error fails the overlay.
func (cs *connState) runScript(call scriptCall) {
	r := scriptRunners.Get().(*scriptRunner)
	r.scriptRun = scriptRun{cs: cs, readOnly: call.readOnly, started: time.Now()}
	cs.overlay.waited = 0
	db := cs.session.DB()
	config := lua.Config{Limits: lua.Limits{Steps: scriptSteps, Bytes: scriptBytes}, Globals: r.globals, Seed: rand.Int32()}
	if cs.forwarded != nil || cs.followsUncommitted {
		config.Limits.Steps = leaderScriptSteps
	}
	err := r.run(call, config)
	cs.session.Select(db)
	r.scriptRun = scriptRun{}
	if protocol.Reuse(&r.writer, &r.replies); cap(r.replies.encoded) > protocol.WriterKeep {
		r.replies.encoded = nil
	}
	r.globals.Set(lua.String("KEYS"), nil)
	r.globals.Set(lua.String("ARGV"), nil)
	scriptRunners.Put(r)

	switch raised, ok := errors.AsType[*lua.Error](err); {
	case ok:
		cs.error(call.uncaughtText(raised))
	case errors.Is(err, lua.ErrSteps):
		cs.overlay.failed = errScriptSteps
	case errors.Is(err, lua.ErrMemory):
		cs.overlay.failed = errScriptBytes
	case err != nil:
		cs.overlay.failed = err
	}
}

// run runs a script within the memory that all scripts share.
func (r *scriptRunner) run(call scriptCall, config lua.Config) error {
	if pool := r.cs.commands.scriptMemory; pool != nil {
		r.memory, config.Reserve = pool.Reserve(), r.reserveMemory
		defer r.memory.Release()
	}
	config.Yield = r.yield
	defer r.slice.End()
	if call.function != "" {
		return r.runFunction(call, config)
	}
	r.globals.Set(lua.String("KEYS"), listOf(call.keys))
	r.globals.Set(lua.String("ARGV"), listOf(call.args))
	return call.program.Run(config, r.reply)
}

// takeSlice makes the rest of a script long work. Waiting for a time slice does not count as its time.
func (r *scriptRunner) takeSlice() error {
	began := time.Now()
	if err := r.cs.commands.admission.LongWork().Begin(r.cs.ctx, &r.slice); err != nil {
		return fmt.Errorf("%w: %w", grid.ErrUnavailable, err)
	}
	r.cs.overlay.waited += time.Since(began)
	return nil
}

func listOf(args [][]byte) *lua.Table {
	size := 0
	for _, arg := range args {
		size += len(arg)
	}
	var all strings.Builder // one allocation for all strings
	all.Grow(size)
	values := make([]lua.Value, len(args))
	for i, arg := range args {
		all.Write(arg)
		values[i] = lua.String(all.String()[all.Len()-len(arg):])
	}
	return lua.NewList(values)
}

// uncaughtText returns the reply for an error that a script has not caught.
func (call scriptCall) uncaughtText(e *lua.Error) string {
	name, chunk := call.digest, scriptChunk
	if call.function != "" {
		name, chunk = call.function, libraryChunk
	}
	return fmt.Sprintf("%s script: %s, on @%s:%d.", raisedText(e), name, chunk, e.Line)
}

// raisedText returns a Lua error as the text of an error reply.
func raisedText(e *lua.Error) string {
	text := "ERR " + lua.Describe(e.Value)
	if t, ok := e.Value.(*lua.Table); ok {
		text, _ = lua.Text(t.Get(fieldError))
		text = cmp.Or(text, "ERR unknown error")
	}
	return text
}

// natives returns the functions of the table "redis".
func (r *scriptRunner) natives() map[string]lua.Native {
	constant := func(values ...lua.Value) lua.Native {
		return func(*lua.State, []lua.Value) []lua.Value { return values }
	}
	return map[string]lua.Native{
		"call": func(s *lua.State, args []lua.Value) []lua.Value {
			reply, failed := r.call(s, args)
			if failed {
				s.Raise(reply)
			}
			return s.Return(reply)
		},
		"pcall": func(s *lua.State, args []lua.Value) []lua.Value {
			reply, _ := r.call(s, args)
			return s.Return(reply)
		},
		"acl_check_cmd": r.checkCommand, "setresp": r.setProtocol, "log": r.log,
		"sha1hex": sha1Hex, "error_reply": errorReply, "status_reply": statusReply,
		// The log always has the effects of a script, and there is no debugger.
		"replicate_commands": constant(lua.Bool(true)), "set_repl": constant(),
		"breakpoint": constant(lua.Bool(false)), "debug": constant(),
	}
}

// redisTable returns the table "redis", with its functions and constants.
func redisTable(natives map[string]lua.Native) *lua.Table {
	t := lua.NewLibrary(natives)
	for i, name := range []lua.String{"LOG_DEBUG", "LOG_VERBOSE", "LOG_NOTICE", "LOG_WARNING"} {
		t.Set(name, lua.Number(i))
	}
	for i, name := range []lua.String{"REPL_NONE", "REPL_AOF", "REPL_REPLICA", "REPL_ALL"} {
		t.Set(name, lua.Number(i))
	}
	t.Set(lua.String("REPL_SLAVE"), t.Get(lua.String("REPL_REPLICA")))
	version := 0
	for part := range strings.SplitSeq(redisVersion, ".") {
		n, _ := integer([]byte(part))
		version = version<<8 | int(n)
	}
	t.Set(lua.String("REDIS_VERSION"), lua.String(redisVersion))
	t.Set(lua.String("REDIS_VERSION_NUM"), lua.Number(version))
	return t.Freeze()
}

// commandOf converts the arguments of redis.call. A number keeps all its digits.
func commandOf(s *lua.State, args []lua.Value) (c Command, refusal string) {
	if len(args) == 0 {
		return c, "ERR Please specify at least one argument for this redis lib call"
	}
	s.Step(commandSteps + 8*len(args))
	size := 0
	for _, arg := range args {
		switch arg := arg.(type) {
		case lua.String:
			s.Allocate(len(arg))
			size += len(arg)
		case lua.Number:
			size += numberBytes
		default:
			return c, "ERR Lua redis lib command arguments must be strings or integers"
		}
	}
	c.Args = make([][]byte, len(args))
	all := make([]byte, 0, size) // one allocation for all arguments
	for i, arg := range args {
		start := len(all)
		if n, ok := arg.(lua.Number); ok {
			all = n.Append(all, 17)
		} else {
			all = append(all, arg.(lua.String)...)
		}
		c.Args[i] = slices.Clip(all[start:])
	}
	return c, ""
}

// shortenDecimals rewrites the Lua numbers that c gives to decimal fields with the shortest digits that
// identify them. With the 17 digits of commandOf, 19.99 would be stored as 19.989999999999998.
func (r *scriptRunner) shortenDecimals(spec *Spec, c Command, args []lua.Value) {
	if spec.Group != Hashes || spec.Flags&Write == 0 {
		return
	}
	for i := 3; i < len(args); i += 2 { // each value follows its field
		n, ok := args[i].(lua.Number)
		if f := float64(n); ok && (f != math.Trunc(f) || math.Abs(f) > 1<<53) {
			if _, decimal := r.cs.decimalField(c.Args[i-1]); decimal {
				c.Args[i] = strconv.AppendFloat(nil, f, 'g', -1, 64)
			}
		}
	}
}

// call runs a command on the overlay, and returns its reply and whether that is an error.
func (r *scriptRunner) call(s *lua.State, args []lua.Value) (reply lua.Value, failed bool) {
	cs := r.cs
	c, refusal := commandOf(s, args)
	var spec *Spec
	if refusal == "" {
		spec, refusal = r.admit(c)
	}
	if cs.forwarded != nil {
		if err := leaderDeclines(spec, refusal); err != nil {
			s.Abort(err)
		}
	}
	if refusal != "" {
		return newRecord(s, fieldError, lua.String(refusal)), true
	}
	r.shortenDecimals(spec, c, args)
	if cs.followsUncommitted && !spec.usesKeys() && !spec.isStateless() {
		s.Abort(errEndsSharedCommit) // a command such as KEYS would miss the writes of the earlier transactions
	}
	if time.Since(r.started)-cs.overlay.waited >= r.cs.commands.scriptTimeout {
		s.Abort(errScriptTime)
	}
	out, errorReplies, loaded, grown := cs.out, len(cs.overlay.errorReplies), cs.overlay.loaded, cs.overlay.grown
	cs.out, r.replies.encoded = &r.writer, r.replies.encoded[:0]
	if cs.tracking != nil {
		cs.trackKeys(spec, c, cs.session.DB())
	}
	switch a := cs.commands.actions[spec]; {
	case a.inScript != nil:
		a.inScript(cs, c)
	case a.stage == nil && a.local != nil:
		a.local(cs, c)
	default:
		cs.runOnOverlay(c)
	}
	// An error counts only if it becomes the script's reply.
	cs.out, cs.overlay.errorReplies = out, cs.overlay.errorReplies[:errorReplies]
	if err := cmp.Or(cs.overlay.failed, cs.declined.outage, r.writer.Flush()); err != nil {
		s.Abort(err)
	}
	if err := r.chargeValues(cs.overlay.loaded - loaded); err != nil {
		s.Abort(err)
	}
	s.Allocate(cs.overlay.grown - grown)
	d := replyDecoder{s, r.replies.encoded}
	return d.value(), r.replies.encoded[0] == '-'
}

// admit returns the command that c names, or the reason why this script may not call it.
func (r *scriptRunner) admit(c Command) (spec *Spec, refusal string) {
	_, spec = r.cs.commands.table.lookup(c)
	a, known := r.cs.commands.actions[spec]
	switch {
	case spec == nil:
		return nil, "ERR Unknown Redis command called from script"
	case !spec.accepts(len(c.Args)):
		return nil, "ERR Wrong number of args calling Redis command from script"
	case !known, spec.Flags&NoScript != 0, a.inScript == nil && a.takesSteps(c) && a.onOverlay == nil:
		return nil, "ERR This Redis command is not allowed from script"
	case r.readOnly && spec.Flags&Write != 0:
		return nil, "ERR Write commands are not allowed from read-only scripts."
	}
	if who := r.cs.login.who; who != nil {
		if err := a.need.each(spec, c, r.cs.session.DB(), who.Check); err != nil {
			return nil, errorText(err)
		}
	}
	return spec, ""
}

// raiseReply raises an error reply, as a failed redis.call does.
func raiseReply(s *lua.State, text string) { s.Raise(newRecord(s, fieldError, lua.String(text))) }

// checkCommand is redis.acl_check_cmd.
func (r *scriptRunner) checkCommand(s *lua.State, args []lua.Value) []lua.Value {
	c, refusal := commandOf(s, args)
	if refusal != "" {
		raiseReply(s, refusal)
	}
	spec, _ := r.cs.commands.table.Resolve(c)
	if spec == nil {
		raiseReply(s, "ERR Invalid command passed to redis.acl_check_cmd()")
	}
	who := r.cs.login.who
	return []lua.Value{lua.Bool(who == nil || r.cs.commands.actions[spec].need.each(spec, c, r.cs.session.DB(), who.May) == nil)}
}

func (r *scriptRunner) setProtocol(s *lua.State, args []lua.Value) []lua.Value {
	if len(args) != 1 {
		raiseReply(s, "ERR redis.setresp() requires one argument.")
	}
	version, _ := lua.Text(args[0])
	if version != "2" && version != "3" {
		raiseReply(s, "ERR RESP version must be 2 or 3.")
	}
	r.writer.SetProto(int(version[0] - '0'))
	return nil
}

// log writes to the member's log at the debug level, so that a client cannot flood it.
func (r *scriptRunner) log(s *lua.State, args []lua.Value) []lua.Value {
	if len(args) < 2 {
		raiseReply(s, "ERR redis.log() requires two arguments or more.")
	}
	switch level, ok := args[0].(lua.Number); {
	case !ok:
		raiseReply(s, "ERR First argument must be a number (log level).")
	case level < 0 || level >= 4:
		raiseReply(s, "ERR Invalid debug level.")
	}
	s.Step(commandSteps * len(args))
	var words []string
	for _, arg := range args[1:] {
		if word, ok := lua.Text(arg); ok {
			s.Allocate(len(word))
			words = append(words, word)
		}
	}
	r.cs.commands.config.Logger.DebugContext(r.cs.ctx, "script log", "text", strings.Join(words, " "))
	return nil
}

func sha1Hex(s *lua.State, args []lua.Value) []lua.Value {
	if len(args) != 1 {
		raiseReply(s, "ERR wrong number of arguments")
	}
	text, _ := lua.Text(args[0])
	s.Step(commandSteps/4 + len(text)/4)
	return []lua.Value{lua.String(digestOf([]byte(text)))}
}

// errorReply is redis.error_reply. A text of one word gets the code ERR.
func errorReply(s *lua.State, args []lua.Value) []lua.Value {
	text, ok := onlyString(args)
	if text = strings.TrimPrefix(text, "-"); !ok {
		text = "ERR wrong number or type of arguments"
	}
	if s.Allocate(len(text)); !strings.Contains(text, " ") {
		text = "ERR " + text
	}
	return []lua.Value{newRecord(s, fieldError, lua.String(strings.TrimRight(text, "\r\n")))}
}

func statusReply(s *lua.State, args []lua.Value) []lua.Value {
	if _, ok := onlyString(args); !ok {
		return errorReply(s, nil)
	}
	return []lua.Value{newRecord(s, fieldStatus, args[0])}
}

func onlyString(args []lua.Value) (text string, ok bool) {
	if len(args) != 1 {
		return "", false
	}
	s, ok := args[0].(lua.String)
	return string(s), ok
}
