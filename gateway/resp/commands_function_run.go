package resp

import (
	"errors"
	"fmt"

	"github.com/spacegrid/spacegrid/gateway/internal/functions"
	"github.com/spacegrid/spacegrid/gateway/internal/lua"
)

// No Lua value survives a run, so each call runs the top level of its library again, and then the function that this has
// registered. The top level has no input and can call no command, so it registers the same functions every time.

const (
	// libraryChunk is the name of a library in error messages.
	libraryChunk = "user_function"
	// libraryMark precedes the digest of a library in a scriptCache. EVALSHA cannot name it, because it looks for lower case.
	libraryMark = "L"
	// The limits of the top level of a library, which every call of its functions repeats.
	libraryLoadSteps = 1_000_000
	libraryLoadBytes = 4 << 20
)

// compileLibrary returns the library with the given source. The error is an *invalidScriptError or a *functions.RefusedError.
func (sc *scriptCache) compileLibrary(source []byte) (*script, error) {
	if len(source) > maxScriptBytes {
		return nil, &invalidScriptError{fmt.Sprintf("a library has at most %d KiB (split it)", maxScriptBytes>>10)}
	}
	l := &functions.Library{Digest: digestOf(source), Bytes: len(source)}
	if s := sc.get(libraryMark + l.Digest); s != nil {
		return s, nil
	}
	s := &script{digest: libraryMark + l.Digest, source: string(source), size: len(source) + scriptOverhead, library: l}
	name, body, err := functions.CutHeader(s.source)
	if err != nil {
		return nil, err
	}
	if s.program, err = lua.Compile(libraryChunk, body); err != nil {
		return nil, &invalidScriptError{"Error compiling function: " + err.Error()}
	}
	l.Name = name
	if l.Functions, err = registeredBy(s.program); err != nil {
		return nil, err
	}
	return sc.add(s), nil
}

// registeredBy runs the top level of a library, and returns its functions.
func registeredBy(p *lua.Program) ([]functions.Function, error) {
	r, registry := scriptRunners.Get().(*scriptRunner), &functions.Registry{}
	r.registry = registry
	err := p.Run(lua.Config{Limits: lua.Limits{Steps: libraryLoadSteps, Bytes: libraryLoadBytes}, Globals: r.libraryGlobals}, func(*lua.State, lua.Value) {})
	r.registry = nil
	scriptRunners.Put(r)
	switch raised, ok := errors.AsType[*lua.Error](err); {
	case ok:
		return nil, &invalidScriptError{"Error registering functions: " + raisedText(raised)}
	case err != nil:
		return nil, &invalidScriptError{fmt.Sprintf("the top level of a library may take %d steps and %d MiB, because every call repeats it "+
			"(the library was not loaded; move the work into its functions)", libraryLoadSteps, libraryLoadBytes>>20)}
	case len(registry.Functions) == 0:
		return nil, &invalidScriptError{"No functions registered"}
	}
	return registry.Functions, nil
}

// newLibraryGlobals returns the global variables of libraries. They have no KEYS and ARGV, and the table "redis" has
// register_function. At the top level, its functions that need a connection raise an error, and log does nothing.
func (r *scriptRunner) newLibraryGlobals() *lua.Table {
	natives := r.natives()
	for _, name := range []string{"call", "pcall", "acl_check_cmd", "setresp"} {
		native := natives[name]
		natives[name] = func(s *lua.State, args []lua.Value) []lua.Value {
			if r.registry != nil {
				s.Errorf("Script attempted to access nonexistent global variable '%s'", name)
			}
			return native(s, args)
		}
	}
	natives["log"] = func(s *lua.State, args []lua.Value) []lua.Value {
		if r.registry != nil {
			return nil
		}
		return r.log(s, args)
	}
	natives["register_function"] = func(s *lua.State, args []lua.Value) []lua.Value {
		if s.Step(commandSteps); r.registry == nil {
			raiseReply(s, "ERR redis.register_function can only be called on FUNCTION LOAD command")
		}
		if problem := r.registry.Register(s, args); problem != "" {
			raiseReply(s, "ERR "+problem)
		}
		return nil
	}
	return lua.NewRecord("redis", redisTable(natives))
}

// runFunction runs the top level of a library and then one of its functions, and replies.
func (r *scriptRunner) runFunction(call scriptCall, config lua.Config) error {
	seed := config.Seed
	r.registry, config.Globals, config.Seed = &functions.Registry{}, r.libraryGlobals, 0 // as in registeredBy
	return call.program.Run(config, func(s *lua.State, _ lua.Value) {
		callback := r.registry.Callback(call.function)
		if r.registry = nil; callback == nil {
			raiseReply(s, "ERR the library has not registered the function this time")
		}
		s.Seed(seed)
		r.reply(s, s.Call(callback, listOf(call.keys), listOf(call.args)))
	})
}
