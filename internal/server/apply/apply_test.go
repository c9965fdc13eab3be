package apply

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/internal/admin/manage"
	"github.com/spacegrid/spacegrid/internal/backup/location"
	"github.com/spacegrid/spacegrid/internal/backup/schedule"
	"github.com/spacegrid/spacegrid/internal/network/access"
	"github.com/spacegrid/spacegrid/internal/network/cert"
	"github.com/spacegrid/spacegrid/internal/proof/accesstest"
)

const (
	firstToken  = "sgt_first000_0123456789abcdefghijklmn"
	secondToken = "sgt_second00_0123456789abcdefghijklmn"
)

func writeFiles(t *testing.T, dir string, files map[string]string) {
	t.Helper()
	for name, text := range files {
		accesstest.Must(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
}

// run applies a file, and returns its changes or its error.
func run(t *testing.T, target Target, file string, prune bool) string {
	t.Helper()
	writeFiles(t, ".", map[string]string{"f": file})
	f, err := Load("f")
	if err != nil {
		return err.Error()
	}
	before := target.Grid.Router().State()
	plan, err := NewPlan(t.Context(), target, f, prune)
	if after := target.Grid.Router().State(); !reflect.DeepEqual(after.Spaces, before.Spaces) || !reflect.DeepEqual(after.Sinks, before.Sinks) {
		t.Errorf("planning has changed the grid: %s", file)
	}
	if err != nil {
		return err.Error()
	}
	var changes []string
	accesstest.Must(t, plan.Run(t.Context(), func(c Change) { changes = append(changes, c.String()) }))
	if again, err := NewPlan(t.Context(), target, f, prune); err == nil && len(again.Changes()) > 0 {
		t.Errorf("a second run would change %v: %s", again.Changes(), file)
	}
	return strings.Join(changes, " | ")
}

// A file changes exactly what differs, and a second run changes nothing. What the grid would refuse
// is refused before any change. Only pruning drops anything, and only in the file's sections.
func TestSequenceOfFiles(t *testing.T) {
	t.Chdir(t.TempDir())
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		target := Target{Grid: c.Dial()}
		const sink = `sinks: {w: {kind: writer, space: jobs, config: {address: "127.0.0.1:1"}}}`
		for _, x := range []struct {
			prune      bool
			file, want string
		}{
			{true, "", ""},
			{false, "spaces: {jobs: {key: id, max_attempts: 3, dead-letter: failed, index: [a, b]}, failed: {}, carts: {mode: eventual}, db1: {shape: any}}\n" + sink,
				"create space failed | create space carts | create space db1 | create space jobs | create sink w"},
			{false, "sinks:\n  w:\n    kind: writer\n    config: |\n      address: 127.0.0.1:1 # the same", ""},
			{false, `sinks: {w: {kind: writer, required: yes, config: "address: 127.0.0.1:2"}}`, "alter sink w: required false -> true; new config"},
			{false, "spaces: {carts: {max-size: 256MiB, offline-for: 15m}, jobs: {index: a}}", ""},
			{false, `spaces: {carts: {max-size: 1GiB, offline-for: 0}, jobs: {lease: 1h, ordered: "a, c", field: [a:text, b, c:int]}}`,
				"alter space carts: max-size 268435456 -> 1073741824; offline-for 15m0s -> 0s | " +
					"alter space jobs: lease 0s -> 1h0m0s; add ordered a,c; declare field a:string; declare field b:any; declare field c:int"},
			{false, "scale: {lost_after: 30m, moves: manual}", "alter scale: lost-after 30m | alter scale: moves manual"},

			{false, "spaces:\n  new:\n  jobs: {key: no}", "f: line 3: jobs: key is id and cannot be altered to no: correct the file, or drop this first"},
			{false, "spaces: {new: {}, carts: {lease: 1h}}", "the lease of the eventual space"},
			{false, "spaces: {new: {}, carts: {evict: allkeys-lru}}", "so it has no eviction policy"},
			{false, "spaces: {new: {evict: oldest}}", "unknown eviction policy"},
			{false, "spaces: {new: {memory-limit: 1KiB}}", "memory-limit must be at least"},
			{false, "spaces: {new: {}, jobs: {ordered: b}}", "replacing it takes spacegrid apply --prune --yes"},
			{false, "spaces: {new: {dead-letter: none, max-attempts: 1}}", `"none"`},
			{false, "spaces: {new: {}}\nscale: {groups: 1000}", "f: line 2: groups: "},
			{false, "spaces: {new: {}}\n" + strings.Replace(sink, "jobs", "new", 1), "space is jobs and cannot be altered to new"},
			{false, "spaces: {new: {}}\nusers: {ann: {}}", "this grid is open"},
			{false, "scale: {lost_after: 5}", "f: line 1: lost-after: the duration 5 has no unit: write 5s, 5m or 5h"},
			{false, "spaces:\n  jobs:\n    indexes: a", `f: line 3: unknown key "indexes"; the nearest is "index"`},
			{false, "spaces:\n  a:\n  a:", `f: line 3: the key "a" is repeated; it first appears on line 2`},
			{false, "sinks: {w: {kind: postgress}}", "kind must be"},
			{true, "spaces: {jobs: {}}", "the dead letters of space"},

			{true, "spaces:\nscale: {moves: manual}", ""},
			{true, "spaces: {carts: {}, failed: {}, jobs: {ordered: b, field: [a:string, b]}}", "alter space jobs: add ordered b; drop index b; drop ordered a,c; drop field c"},
			{true, "sinks: {}", "sink w has not received all writes"},
			{true, "spaces: {carts: {}}", "sink w has not received all writes"},
			{false, `sinks: {w: {kind: writer, required: no, config: "address: 127.0.0.1:2"}}`, "alter sink w: required true -> false"},
			{true, "spaces: {carts: {}}\nsinks: {}", "drop sink w | drop space jobs: with all its entries | drop space failed: with all its entries"},
			{true, "spaces: {}", "drop space carts: with all its entries | drop space carts-collisions: with all its entries"},
		} {
			got := run(t, target, x.file, x.prune)
			if refused := strings.HasPrefix(got, "f: "); got != x.want && (!refused || x.want == "" || !strings.Contains(got, x.want)) {
				t.Errorf("%s\n got %s\nwant %s", x.file, got, x.want)
			}
		}
	})
}

// A backup is created, altered and pruned like the rest, and a file does not resume it.
func TestBackups(t *testing.T) {
	t.Chdir(t.TempDir())
	url := "file://" + t.TempDir()
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		client := manage.Backups{Grid: c.Member(0)}
		expect := func(file, want string) {
			t.Helper()
			if got := run(t, Target{Grid: c.Member(0)}, strings.ReplaceAll(file, "URL", url), true); got != want {
				t.Errorf("%s\n got %s\nwant %s", file, got, want)
			}
		}
		expect("backups: {b: {to: URL, keep: 7d}}", "create backup b")
		accesstest.Must(t, client.Pause(t.Context(), "b"))
		expect("backups: {b: {to: URL, every: 6h}}", "alter backup b: every 1d -> 6h")
		if all, err := client.Status(t.Context()); err != nil || !all[0].Paused || all[0].Keep != 7*24*time.Hour {
			t.Errorf("%+v, %v", all, err)
		}
		expect("backups: {b: {keep: 7d}}", "f: line 1: b: a backup needs the key to, with the URL of its storage")
		expect("backups: {b: {to: URL, interval: 1h}}", "f: line 1: b: space: invalid: the interval of a backup is from 100ms to 5m0s, not 1h0m0s")
		expect("backups: {}", "drop backup b")
	}, func(c *grid.Config) { c.Backups = &schedule.Hooks{Open: location.Opener{}.Open} })
}

// secured starts a secured cluster whose members share their certificates.
func secured(t *testing.T, members int) *gridtest.Cluster {
	t.Helper()
	certs := t.TempDir()
	accesstest.Must(t, cert.NewAuthority(certs))
	return gridtest.New(t, members, func(c *grid.Config) { c.Security = &grid.Security{Certs: certs} })
}

func logIn(t *testing.T, g *grid.Grid, user, secret string) (*access.Who, error) {
	return g.Gate().Login(t.Context(), user, secret, access.Origin{})
}

// A user gets exactly the file's rules and tokens, and keeps tokens that were added by hand. A caller
// is refused up front what its rules do not allow, and cannot prune itself. No error quotes a secret.
func TestUsers(t *testing.T) {
	t.Chdir(t.TempDir())
	writeFiles(t, ".", map[string]string{"first": firstToken + "\r\n", "second": secondToken, "short": "hunter2", "empty": "\n"})
	synctest.Test(t, func(t *testing.T) {
		g := secured(t, 1).Member(0)
		byHand := accesstest.Add(t, g, "ann", "grant monitor")
		ann, err := logIn(t, g, "", byHand)
		accesstest.Must(t, err)
		for _, x := range []struct{ file, want string }{
			{"users: {ann: {rules: [grant, read:a], token-file: first}, bob: {}}", "create user bob | alter user ann: grant read:a; revoke monitor; set token first000"},
			{"users: {ann: {token-file: [second]}, bob: {disabled: true}}", "alter user bob: disable | alter user ann: set token second00; remove token first000"},
			{"users: {ann: {}}", "drop user bob"},
			{"users: {bob: {}}", "would remove the user ann"},
			{"users: {ann: {}, bob: {}}\nspaces: {a: {}}", "the user ann has no rule that allows own:a"},
			{"users: {ann: {}, bob: {token-file: second}}", "the token second00 belongs to the user ann"},
			{"users: {ann: {token-file: first}, bob: {token-file: first}}", "used twice"},
			{"users: {ann: {token-file: short}}", "sgt_ID_SECRET"},
			{"users: {ann: {password-file: short}}", "a password has 8 to 256 bytes"},
			{"users: {ann: {password-file: empty}}", "is empty"},
			{"users: {ann: {password-file: hunter2}}", "line 1: password-file: cannot read the file that it names: no such file"},
			{"users: {ann: {password: hunter2}}", `the nearest is "password-file"`},
		} {
			got := run(t, Target{g, ann.Administer}, x.file, true)
			if got != x.want && (!strings.HasPrefix(got, "f: ") || !strings.Contains(got, x.want)) || strings.Contains(got, "hunter2") || strings.Contains(got, "0123") {
				t.Errorf("%s\n got %s\nwant %s", x.file, got, x.want)
			}
		}
		for token, want := range map[string]error{byHand: nil, secondToken: nil, firstToken: access.ErrLogin} {
			if _, err := logIn(t, g, "", token); !errors.Is(err, want) {
				t.Errorf("login with %s: %v, want %v", token, err, want)
			}
		}
	})
}

// Three members apply the same file at once, and commit each change once. They follow the symlink
// swap of a Kubernetes volume, also at different times, and report a broken file until it is repaired.
func TestWatchersOnThreeMembers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := secured(t, 3)
		const file = "spaces: {orders: {key: id}}\nusers: {admin: {rules: admin, password-file: password}}\n"
		watchers := make([]*Watcher, 3)
		mount := func(w *Watcher, file, password string) {
			data, link := t.TempDir(), filepath.Dir(w.Path)
			writeFiles(t, data, map[string]string{"grid.yaml": file, "password": password})
			accesstest.Must(t, errors.Join(os.Symlink(data, link+".new"), os.Rename(link+".new", link)))
		}
		settle := func() { time.Sleep(3 * pollInterval) }
		version := func() uint64 { return c.Member(0).Router().State().Version }
		ctx, stop := context.WithCancel(t.Context())
		var running sync.WaitGroup
		defer running.Wait()
		defer stop()

		settle()
		before := version()
		for i := range watchers {
			w := &Watcher{Path: filepath.Join(t.TempDir(), "data", "grid.yaml"), Grid: c.Member(i), Log: slog.New(slog.DiscardHandler)}
			watchers[i] = w
			mount(w, file, "first password")
			running.Go(func() {
				w.Apply(ctx)
				w.Run(ctx)
			})
		}
		settle()
		if _, err := logIn(t, c.Member(2), "admin", "first password"); err != nil || version() != before+2 {
			t.Fatalf("%v, after %d commits for two changes", err, version()-before)
		}

		for _, w := range watchers[:2] {
			mount(w, file, "second password")
			settle()
		}
		if _, err := logIn(t, c.Member(2), "admin", "second password"); err != nil || version() != before+3 {
			t.Fatalf("%v, after %d commits for three changes", err, version()-before)
		}

		w := watchers[0]
		mount(w, "spaces: {orders: {kee: id}}", "")
		if settle(); !strings.Contains(w.Failure(), `unknown key "kee"`) {
			t.Errorf("a broken file is reported as %q", w.Failure())
		}
		mount(w, "spaces: {orders: {key: number}}", "")
		if settle(); !strings.Contains(w.Failure(), "cannot be altered") {
			t.Errorf("a conflict is reported as %q", w.Failure())
		}
		accesstest.Must(t, c.Member(1).DropSpace(ctx, "orders"))
		c.Await("the retry", func() bool { return w.Failure() == "" })
		if def, err := w.Grid.Describe(ctx, "orders"); def.Key != "number" {
			t.Errorf("%+v, %v", def, err)
		}
	})
}
