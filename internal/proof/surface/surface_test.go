package surface

import (
	"flag"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

var update = flag.Bool("update", false, "add what is new to the lists in testdata")

// root is the folder of the module.
var root = filepath.Join("..", "..", "..")

// What was released is still there.
func TestReleased(t *testing.T) {
	for name, today := range map[string]func(*testing.T) []string{
		"go": goNames, "commands": commands, "http": routes, "resp": redisCommands, "metrics": metrics, "frames": frames,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			file := filepath.Join("testdata", name+".txt")
			text, err := os.ReadFile(file)
			if err != nil && !*update {
				t.Fatal(err)
			}
			released, now := strings.Split(strings.TrimSpace(string(text)), "\n"), today(t)
			if len(now) == 0 {
				t.Fatal("nothing was found")
			}
			if lost := missing(released, now); len(lost) > 0 {
				t.Errorf("users have this, and would lose it:\n\n%s\n\n%s", strings.Join(lost, "\n"), advice(file))
			}
			if *update {
				all := slices.DeleteFunc(append(now, released...), func(item string) bool { return item == "" })
				slices.Sort(all)
				text := strings.Join(slices.Compact(all), "\n") + "\n"
				if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
					t.Fatal(err)
				}
			}
		})
	}
}

// missing returns the released items that are not there any more as they were.
func missing(released, now []string) []string {
	there := map[string]bool{}
	for _, item := range now {
		there[item] = true
	}
	return slices.DeleteFunc(slices.Clone(released), func(item string) bool { return item == "" || there[item] })
}

// advice says what to do about missing items of a list.
func advice(file string) string {
	return "Keep the old form beside the new one, as an alias. If it was wrong in itself, change its line in\n" +
		filepath.Join("internal", "proof", "surface", file) + " in the same commit, and say why in the message."
}

// An item that is gone or has changed is missing; a new one is no matter.
func TestMissing(t *testing.T) {
	released := []string{"func A()", "func B(int)", "func C()"}
	if lost := missing(released, []string{"func A()", "func B(int)", "func C()", "func D()"}); len(lost) != 0 {
		t.Errorf("an addition is refused: %q", lost)
	}
	if lost := missing(released, []string{"func A()", "func B(string)", "func D()"}); !slices.Equal(lost, released[1:]) {
		t.Errorf("missing: %q", lost)
	}
}
