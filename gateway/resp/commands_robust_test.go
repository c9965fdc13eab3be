package resp

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
)

// Whatever arguments a client sends, every command gives exactly one reply and
// none ends in a panic.
func TestCommandsSurviveArguments(t *testing.T) {
	h, address := startCommands(t, CommandsConfig{})
	p := dialPeer(t, address)
	if _, err := p.call("CLIENT", "SETNAME", "junk"); err != nil {
		t.Fatal(err)
	}
	junk := []string{
		"", "k", "0", "1", "-1", "9223372036854775807", "-9223372036854775808", "1e300", "nan", "*", "[", "\xff\x00",
		"NX", "GET", "EX", "MATCH", "COUNT", "KEY", "default", "JSON", "{}", `{"a":`, "LIMIT", "YES", "INDEX", "AUTH",
		strings.Repeat("x", 2000),
	}
	s := rand.New(rand.NewPCG(1, 2))
	for _, name := range commandNames(h.Table()) {
		if name[0] == "quit" || slices.Equal(name, []string{"client", "kill"}) {
			continue // they may end the connection
		}
		if name[0] == "monitor" {
			continue // it takes no arguments, and lines follow its reply
		}
		for n := range 60 {
			args := slices.Clone(name)
			for range n % 6 {
				args = append(args, junk[s.IntN(len(junk))])
			}
			commands := [][]string{args}
			if h.Table().byName[name[0]].Flags&blocking != 0 { // it does not wait in a transaction
				commands = [][]string{{"MULTI"}, args, {"EXEC"}}
			}
			for _, c := range commands {
				if _, err := p.call(c...); err != nil {
					t.Fatalf("%q: %v", args, err)
				}
			}
			if strings.HasSuffix(name[0], "subscribe") {
				framesSoFar(t, p) // there is a reply for each channel
			}
			if n%20 == 19 { // leaves MULTI, protocol and database behind
				if got, err := p.call("RESET"); err != nil || got != "+RESET" {
					t.Fatalf("after %q: RESET: %s, %v", args, got, err)
				}
				if got, err := p.call("ECHO", "still here"); err != nil || got != `"still here"` {
					t.Fatalf("after %q: %s, %v", args, got, err)
				}
			}
		}
	}
	if n := h.server.Load().Stats().Panics; n != 0 {
		t.Errorf("%d panics", n)
	}
}

// commandNames returns every command of the table, subcommands as two words.
func commandNames(table *Table) [][]string {
	var names [][]string
	for _, spec := range table.Specs() {
		names = append(names, []string{spec.Name})
		for _, sub := range spec.Subcommands {
			names = append(names, strings.Split(sub.Name, "|"))
		}
	}
	return names
}

// Every command of the table can be carried out.
func TestEveryCommandHasAnAction(t *testing.T) {
	h := NewCommands(CommandsConfig{Grid: openGrid(t)})
	for name, spec := range h.table.byName {
		container := len(spec.Subcommands) > 0 && spec.Arity < -1
		if _, ok := h.actions[spec]; !ok && !container {
			t.Error(name)
		}
	}
}

// What may have taken effect is never reported as if it had not, or had.
func TestErrorTexts(t *testing.T) {
	for _, c := range []struct {
		err  error
		word string
	}{
		{fmt.Errorf("%w: lost", grid.ErrIndeterminate), "INDETERMINATE"},
		{fmt.Errorf("%w: %w", grid.ErrIndeterminate, grid.ErrUnavailable), "INDETERMINATE"},
		{fmt.Errorf("%w: no leader", grid.ErrUnavailable), "CLUSTERDOWN"},
		{fmt.Errorf("%w: %w", grid.ErrUnavailable, space.CodeBusy.Err()), "CLUSTERDOWN"},
		{grid.ErrCrossPartition, "CROSSSLOT"},
		{space.CodeBusy.Err(), "TRYAGAIN"},
		{space.CodeFull.Err(), "TRYAGAIN"},
		{&space.Error{Code: space.CodeFull, Detail: "space \"x\" has used its memory limit up", Hint: "raise it"}, "OOM"},
		{space.CodeWrongKind.Err(), "WRONGTYPE"},
		{space.CodeConflict.Err(), "CONFLICT"},
		{space.CodeScanRefused.Err(), "SCANREFUSED"},
		{space.CodeNoSpace.Err(), "NOSPACE"},
		{space.CodeRange.Err(), "OUTOFRANGE"},
		{space.CodeTooLarge.Err(), "ERR"},
		{errors.New("something"), "ERR"},
	} {
		if word, _, _ := strings.Cut(errorText(c.err), " "); word != c.word {
			t.Errorf("%v is told as %q, want %s", c.err, errorText(c.err), c.word)
		}
	}
}

// A cursor is the place it stands for, 0 only at the beginning, and an exact float unless
// the order number is beyond that.
func TestCursors(t *testing.T) {
	for _, partitions := range []int{1, 16, 256, 4096, space.MaxPartitions} {
		last := space.PartitionID(partitions - 1)
		widest := uint64(cursorMark)/uint64(partitions) - 1
		places := []grid.Bookmark{
			{}, {Order: 1}, {Order: cursorMark - 1}, {Partition: last}, {Partition: last / 2, Order: 12345}, {Partition: last, Order: widest},
		}
		if 1 < partitions && partitions <= 4096 {
			places = append(places, grid.Bookmark{Partition: last, Order: widest + 1}, grid.Bookmark{Partition: 1, Order: 1<<cursorOrderBits - 1})
		}
		for i, b := range places {
			cursor := cursorOf(b, partitions)
			if got := bookmarkOf(cursor, partitions); got != b || (cursor == 0) != (b == grid.Bookmark{}) {
				t.Errorf("%v of %d partitions became %d, which is %v", b, partitions, cursor, got)
			}
			if i < 6 && cursor >= 1<<53 {
				t.Errorf("%v of %d partitions became %d, which is no exact float", b, partitions, cursor)
			}
		}
	}
}

// A scan ends and has every key once if its client reads cursors as floats. A cursor of
// the form that members of an earlier release give is continued at the same place.
func TestScanByFloats(t *testing.T) {
	_, address := startCommands(t, CommandsConfig{})
	p := dialPeer(t, address)
	const keys, partitions = 400, 16
	for i := range keys {
		p.check(t, "+OK", "SET", fmt.Sprint("k", i), "v")
	}
	seen := map[string]int{}
	cursor, steps := uint64(0), 0
	for ; steps == 0 || cursor != 0; steps++ {
		if steps > keys {
			t.Fatalf("no end after %d steps", steps)
		}
		reply, err := p.call("SCAN", strconv.FormatUint(uint64(float64(cursor)), 10), "COUNT", "7")
		if err != nil {
			t.Fatal(err)
		}
		words := strings.FieldsFunc(reply, func(r rune) bool { return strings.ContainsRune(`[]" `, r) })
		if cursor, err = strconv.ParseUint(words[0], 10, 64); err != nil {
			t.Fatal(err)
		}
		for _, key := range words[1:] {
			seen[key]++
		}
		if cursor == 0 {
			continue
		}
		at := bookmarkOf(cursor, partitions)
		same, err := p.call("SCAN", strconv.FormatUint(cursor, 10), "COUNT", "7")
		if err != nil {
			t.Fatal(err)
		}
		p.check(t, same, "SCAN", strconv.FormatUint(uint64(at.Partition)<<cursorOrderBits|at.Order, 10), "COUNT", "7")
	}
	for i := range keys {
		if n := seen[fmt.Sprint("k", i)]; n != 1 {
			t.Errorf("k%d was returned %d times", i, n)
		}
	}
}

// A key that is there during a whole scan is returned exactly once, though others
// come and go and values are replaced.
func TestScanBesideWrites(t *testing.T) {
	_, address := startCommands(t, CommandsConfig{})
	p := dialPeer(t, address)
	must := func(args ...string) string {
		t.Helper()
		got, err := p.call(args...)
		if err != nil || strings.HasPrefix(got, "-") {
			t.Fatalf("%q: %s, %v", args, got, err)
		}
		return got
	}
	const stay = 100
	for i := range stay {
		must("SET", fmt.Sprint("stay", i), "v")
		must("SET", fmt.Sprint("go", i), "v")
	}
	seen := map[string]int{}
	cursor := "0"
	for i := 0; ; i++ {
		reply := must("SCAN", cursor, "COUNT", "7")
		words := strings.FieldsFunc(reply, func(r rune) bool { return strings.ContainsRune(`[]" `, r) })
		cursor = words[0]
		for _, key := range words[1:] {
			seen[key]++
		}
		if cursor == "0" {
			break
		}
		must("SET", fmt.Sprint("stay", i%stay), fmt.Sprint(i))
		must("DEL", fmt.Sprint("go", i%stay))
		must("SET", fmt.Sprint("come", i), "v")
	}
	for i := range stay {
		if n := seen[fmt.Sprint("stay", i)]; n != 1 {
			t.Errorf("stay%d was returned %d times", i, n)
		}
	}
}
