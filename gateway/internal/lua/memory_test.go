package lua

import (
	"testing"

	"github.com/spacegrid/spacegrid/internal/proof/memorytest"
)

// Arguments, results and variables keep their values while later calls use the value stack, and beyond its size.
func TestValuesOutliveLaterCalls(t *testing.T) {
	const prelude = `local function same(...) local copy = {...} return ... end
		local function deep(n, a, b) if n == 0 then return a, b end local x, y = deep(n - 1, b, a) return y, x end `
	for _, source := range []string{
		`assert(table.concat({same(1, 2), same(same(3, 4)), same(5, same(6, 7))}) == '13567')`,
		`local function f(...) same(8, 9) same(8, 9) return ... end assert(table.concat{f(same(1, 2))} == '12')`,
		`for n = 0, 300, 25 do local a, b = deep(n, 'a', 'b') assert(a .. b == 'ab') end`,
		`local t = {} for i = 1, 600 do t[i] = i end assert(select(601, same(0, unpack(t))) == 600)`,
		`local function tail(n, ...) if n == 0 then return ... end return tail(n - 1, same(...)) end assert(select(2, tail(500, 1, 2)) == 2)`,
		`local fs = {} for i, v in ipairs{'a', 'b'} do fs[i] = function() return v end end same(1, 2) assert(fs[1]() .. fs[2]() == 'ab')`,
		`local a, ok, b = 'a', pcall(deep, nil), 'b' assert(a .. tostring(ok) .. b .. same('c') == 'afalsebc')`,
		`local function f(a, b) return b end same(1, 2, 3) f(1, 2) assert(f(1) == nil)`,
		`local t = {3, 1, 2} table.sort(t, function(a, b) return same(a) < same(b) end) assert(table.concat(t) == '123')`,
	} {
		if err := run(prelude+source, ""); err != nil {
			t.Errorf("%s: %v", source, err)
		}
	}
}

// Calls and loops allocate nothing by themselves, so a run's allocations do not grow with their number.
func TestCallsDoNotAllocate(t *testing.T) {
	p, err := Compile("test", `local function first(a) return a end for i = 1, 200 do for _, v in ipairs(list) do first(v, i) end end`)
	if err != nil {
		t.Fatal(err)
	}
	config := Config{Limits: testLimits, Globals: NewRecord("list", NewList([]Value{String("a"), String("b")}))}
	if n := memorytest.Allocations(5, 20, func() { err = p.Run(config, func(*State, Value) {}) }); n > 5 || err != nil {
		t.Errorf("%v allocations, want at most 5; error %v", n, err)
	}
}
