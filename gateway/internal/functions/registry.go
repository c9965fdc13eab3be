package functions

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spacegrid/spacegrid/gateway/internal/lua"
)

const flagNoWrites = "no-writes"

// knownFlags are the flags of a function, in the order in which they are listed.
var knownFlags = []string{flagNoWrites, "allow-oom", "allow-stale", "no-cluster", "allow-cross-slot-keys"}

// Registry collects the functions of one run of a library. The zero value is empty.
type Registry struct {
	// Functions is in order of registration.
	Functions []Function
	callbacks map[string]*lua.Function // by name in lower case
}

// registration holds the arguments of redis.register_function.
type registration struct {
	Function
	named    bool
	callback *lua.Function
}

// Register is redis.register_function. It returns why it refuses its arguments, or "".
func (r *Registry) Register(s *lua.State, args []lua.Value) (problem string) {
	var x registration
	switch len(args) {
	case 1:
		problem = x.parseTable(s, args[0])
	case 2:
		problem = x.parsePair(args[0], args[1])
	default:
		problem = "wrong number of arguments to redis.register_function"
	}
	switch {
	case problem != "":
		return problem
	case !ValidName(x.Name):
		return nameProblem(x.Name)
	case r.Callback(x.Name) != nil:
		return "Function already exists in the library"
	case len(x.Description) > maxDescriptionBytes:
		return fmt.Sprintf("the description of a function has at most %d bytes", maxDescriptionBytes)
	case len(r.Functions) == MaxFunctions:
		return fmt.Sprintf("a library has at most %d functions", MaxFunctions)
	case r.callbacks == nil:
		r.callbacks = map[string]*lua.Function{}
	}
	r.Functions, r.callbacks[strings.ToLower(x.Name)] = append(r.Functions, x.Function), x.callback
	return ""
}

// Callback returns the function that was registered under a name in any case, or nil.
func (r *Registry) Callback(name string) *lua.Function { return r.callbacks[strings.ToLower(name)] }

func (x *registration) parsePair(name, callback lua.Value) (problem string) {
	if x.Name, x.named = lua.Text(name); !x.named {
		return "first argument to redis.register_function must be a string"
	}
	if x.callback, _ = callback.(*lua.Function); x.callback == nil {
		return "second argument to redis.register_function must be a function"
	}
	return ""
}

func (x *registration) parseTable(s *lua.State, arg lua.Value) (problem string) {
	t, ok := arg.(*lua.Table)
	if !ok {
		return "calling redis.register_function with a single argument is only applicable to Lua table (representing named arguments)."
	}
	for key, v := range s.Pairs(t) {
		if problem := x.parseField(s, key, v); problem != "" {
			return problem
		}
	}
	switch {
	case !x.named:
		return "redis.register_function must get a function name argument"
	case x.callback == nil:
		return "redis.register_function must get a callback argument"
	}
	return ""
}

func (x *registration) parseField(s *lua.State, key, v lua.Value) (problem string) {
	field, ok := lua.Text(key)
	if !ok {
		return "named argument key given to redis.register_function is not a string"
	}
	s.Step(len(field))
	kind := "string"
	switch field = strings.ToLower(field); field {
	case "function_name":
		x.Name, ok = lua.Text(v)
		x.named = true
	case "description":
		x.Description, ok = lua.Text(v)
	case "callback":
		x.callback, ok = v.(*lua.Function)
		kind = "function"
	case "flags":
		return x.parseFlags(s, v)
	default:
		return "unknown argument given to redis.register_function"
	}
	if !ok {
		return field + " argument given to redis.register_function must be a " + kind
	}
	return ""
}

func (x *registration) parseFlags(s *lua.State, v lua.Value) (problem string) {
	t, ok := v.(*lua.Table)
	if !ok {
		return "flags argument to redis.register_function must be a table representing function flags"
	}
	given := map[string]bool{}
	for i := 1; t.At(i) != nil; i++ {
		flag, _ := lua.Text(t.At(i))
		s.Step(len(flag))
		if flag = strings.ToLower(flag); !slices.Contains(knownFlags, flag) {
			return "unknown flag given"
		}
		given[flag] = true
	}
	x.Flags = slices.DeleteFunc(slices.Clone(knownFlags), func(flag string) bool { return !given[flag] })
	return ""
}
