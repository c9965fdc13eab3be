package lua

import (
	"errors"
	"runtime/debug"
	"strings"
	"testing"

	"github.com/spacegrid/spacegrid/internal/proof/memorytest"
)

// The language and the libraries are compared with Redis in gateway/resp.

var testLimits = Limits{Steps: 200_000, Bytes: 1 << 20}

// run runs a script that has one global variable, input.
func run(source, input string) error {
	p, err := Compile("test", source)
	if err != nil {
		return err
	}
	return p.Run(Config{Limits: testLimits, Globals: NewRecord("input", String(input))}, func(*State, Value) {})
}

// A script that loops or allocates without end is stopped at its limit, even inside pcall, and has
// allocated no more than a small multiple of its limits by then.
func TestLimitsEndAScript(t *testing.T) {
	for source, want := range map[string]error{
		`while true do end`:                                             ErrSteps,
		`repeat until false`:                                            ErrSteps,
		`for i = 1, 1, 0 do end`:                                        ErrSteps,
		`for _ in type, 1 do end`:                                       ErrSteps,
		`local function f() return f() end f()`:                         ErrSteps,
		`while true do pcall(error) end`:                                ErrSteps,
		`xpcall(error, function() while true do end end)`:               ErrSteps,
		`string.find(('a'):rep(40), ('a*'):rep(20) .. 'b')`:             ErrSteps,
		`string.find(('('):rep(1e4), '%b()')`:                           ErrSteps,
		`string.gsub(('a'):rep(1e4), '[' .. ('b'):rep(1e4) .. ']', '')`: ErrSteps,
		`local a, b = ('a'):rep(4e5), ('a'):rep(4e5) for i = 1, 99 do local _ = a == b end`: ErrSteps,
		`local a, t = ('a'):rep(4e5), {} for i = 1, 99 do t[a] = i end`:                     ErrSteps,
		`table.insert({}, -2^31, 1)`:                                        ErrSteps,
		`local function f(...) return f(1, ...) end f()`:                    ErrSteps,
		`local t = {} for i = 1, 9 do t[i] = t end cmsgpack.pack(t)`:        ErrSteps,
		`local t = {} for i = 1, 40 do t = {t, t} end cjson.encode(t)`:      ErrSteps,
		`loadstring(('a'):rep(1e5))`:                                        ErrSteps,
		`local x = 'x' while true do x = x .. x end`:                        ErrMemory,
		`string.rep('abc', 2^40)`:                                           ErrMemory,
		`local t = {} for i = 1, 1e9 do t[-i] = i end`:                      ErrMemory,
		`local t while true do t = {t} end`:                                 ErrMemory,
		`local f while true do local g = f f = function() return g end end`: ErrMemory,
		`string.gsub(('a'):rep(1e5), '.+', ('%0'):rep(1e3))`:                ErrMemory,
		`local s = ('a'):rep(4e5) table.concat({s, s, s, s})`:               ErrMemory,
		`local s = ('a'):rep(4e5) string.format('%s%s%s', s, s, s)`:         ErrMemory,
		`local s = ('a'):rep(4e5) struct.pack('sss', s, s, s)`:              ErrMemory,
		`cjson.decode('[' .. ('{},'):rep(5e4))`:                             ErrMemory,
		`cmsgpack.unpack('\221\255\255\255\255' .. ('\144'):rep(5e4))`:      ErrMemory,
	} {
		const most = 24 << 20
		var err error
		allocated := memorytest.Allocated(most, func() { err = run("pcall(function() "+source+" end)", "") })
		if !errors.Is(err, want) || allocated > most {
			t.Errorf("%s: %v after allocating %d bytes, want %v", source, err, allocated, want)
		}
	}
}

// Recursion of any kind is an error long before the Go stack overflows, which would end the process.
func TestDepthIsBounded(t *testing.T) {
	defer debug.SetMaxStack(debug.SetMaxStack(64 << 20))
	defer func(limits Limits) { testLimits = limits }(testLimits)
	testLimits = Limits{Steps: 50_000_000, Bytes: 64 << 20}
	nested := func(open, middle, end string, n int) string {
		return strings.Repeat(open, n) + middle + strings.Repeat(end, n)
	}
	for source, want := range map[string]string{
		`local function f() f() end f()`:                                                       "stack overflow",
		`local function f() return ` + nested("{", "f()", "}", 190) + ` end f()`:               "stack overflow",
		`local function f() return ` + nested("type(", "f()", ")", 190) + ` end f()`:           "stack overflow",
		`local function f() return f()` + strings.Repeat("+1", 1900) + ` end f()`:              "stack overflow",
		`local function f() ` + nested("for _ in type, 1 do ", "f()", " end", 90) + ` end f()`: "stack overflow",
		`local function f() string.gsub('a', 'a', f) end f()`:                                  "stack overflow",
		`local t = {} setmetatable(t, {__index = function() return t.x end}) return t.x`:       "stack overflow",
		`cmsgpack.unpack(('\145'):rep(1e6))`:                                                   "nested too deeply",
		`cjson.decode(('['):rep(1e6))`:                                                         "too many nested",
		`string.find(('a'):rep(1e5), ('a?'):rep(1e5))`:                                         "too complex",
		`return ` + strings.Repeat("(", 1e5):                                                   "too many syntax levels",
		`return 1` + strings.Repeat("+1", 1e5):                                                 "too many syntax levels",
		`return type` + strings.Repeat("()", 1e5):                                              "too many syntax levels",
		strings.Repeat("do ", 1e5):                                                             "too many syntax levels",
	} {
		if err := run(source, ""); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.80s: %v, want %s", source, err, want)
		}
	}
}

// A run cannot change anything that another run sees.
func TestRunsShareNothing(t *testing.T) {
	for _, source := range []string{
		`x = 1`, `_G.x = 1`, `string.len = nil`, `rawset(_G, 'x', 1)`, `table.insert(math, 1)`, `table.insert(bit, 1, 1)`,
		`getmetatable('').__index = {}`, `setmetatable(cjson, {})`, `setmetatable({}, {__newindex = struct}).x = 1`,
	} {
		if err := run(source, ""); err == nil || !strings.Contains(err.Error(), textReadOnly) {
			t.Errorf("%s: %v", source, err)
		}
	}
}

// No source and no input of a decoder or of the matcher causes a panic.
func FuzzScript(f *testing.F) {
	for _, seed := range []string{`return {1, ("x"):rep(2)}`, `{"a":[1,"\u00e9"]}`, "\x92\x01\xa1x", `(%a+)[^%d]-%b()`, `>!4i3c0s`, `%-5.2f`} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, input string) {
		_ = run(input, input)
		err := run(`pcall(cjson.decode, input) pcall(cmsgpack.unpack, input) pcall(string.gsub, input, input, input)
			pcall(struct.unpack, input, input) pcall(struct.pack, input, 1, input) pcall(string.format, input, 1, input)`, input)
		if err != nil && !errors.Is(err, ErrSteps) && !errors.Is(err, ErrMemory) {
			t.Error(err)
		}
	})
}

// BenchmarkRun measures the start of a run, and how long it takes to reach a limit of a million steps.
func BenchmarkRun(b *testing.B) {
	for name, source := range map[string]string{
		"start": `return 1`,
		"loop":  `local n = 0 while true do n = n + 1 end`,
		"calls": `local function f(a) return a end while true do f(tostring(1.5)) end`,
	} {
		b.Run(name, func(b *testing.B) {
			p, err := Compile("bench", source)
			if err != nil {
				b.Fatal(err)
			}
			config := Config{Limits: Limits{Steps: 1_000_000, Bytes: 1 << 20}, Globals: &Table{}}
			for b.Loop() {
				_ = p.Run(config, func(*State, Value) {})
			}
		})
	}
}
