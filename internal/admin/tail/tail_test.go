package tail

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/encoding/structure"
	"github.com/spacegrid/spacegrid/internal/encoding/structure/structuretest"
	"github.com/spacegrid/spacegrid/internal/network/access"
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// site is a grid, through a client.
type site struct {
	*testing.T
	g *grid.Grid
}

// forked returns two grids that the same writes have brought to the same versions, and the tail that further writes leave at the
// first, as a file for the second.
func forked(t *testing.T, before, after func(site)) (old, next site, file []byte) {
	few := gridtest.WithConfig(func(c *grid.Config) { c.Partitions = 3 })
	old, next = site{t, gridtest.New(t, 1, few).Dial()}, site{t, gridtest.New(t, 1, few).Dial()}
	before(old)
	before(next)
	var out bytes.Buffer
	must(t, withStates(t.TempDir(), func(fork, lost *state) error {
		must(t, fork.copyGrid(t.Context(), old.g))
		after(old)
		must(t, lost.copyGrid(t.Context(), old.g))
		s := saver{fork: fork, lost: lost, out: json.NewEncoder(&out), now: time.Now(), sortedKeys: 3}
		return s.save(t.Context(), Header{Format: format, Cluster: next.g.Router().State().Cluster.String()})
	}))
	return old, next, out.Bytes()
}

// do runs an operation, and returns its error.
func (s site) do(name, key string, op space.Op) error {
	def, err := s.g.Describe(s.Context(), name)
	must(s, err)
	op.Space, op.Key = def.ID, []byte(key)
	b := s.g.NewBatch()
	at := b.Do(op)
	must(s, s.g.Run(s.Context(), b))
	_, err = b.Result(at)
	return err
}

func (s site) set(name, key, value string) {
	must(s, s.do(name, key, space.Op{Code: space.OpWrite, Value: []byte(value)}))
}

func (s site) request(key string, q structure.Request) error {
	return s.do(grid.DefaultSpace, key, space.Op{Code: space.OpStructure, Value: structure.Encode(nil, q)})
}

func (s site) create(def space.Definition) space.ID {
	def, err := s.g.CreateSpace(s.Context(), def)
	must(s, err)
	return def.ID
}

// content describes every entry of the users' spaces, without its version.
func (s site) content() map[string]string {
	all := map[string]string{}
	must(s, withStates(s.TempDir(), func(x, _ *state) error {
		must(s, x.copyGrid(s.Context(), s.g))
		for _, def := range x.account.Spaces() {
			for p := range space.PartitionID(len(x.parts)) {
				for e := range x.entries(s.Context(), p, &def) {
					text := fmt.Sprintf("%d %.200q leased:%t", e.Kind, e.Value, e.Deadline != space.Never)
					if e.Kind.IsStructure() {
						var elements strings.Builder
						for element := range x.elements(s.Context(), p, &def, e) {
							fmt.Fprintf(&elements, " %q=%q", element.ID, element.Value)
						}
						text += elements.String()
					}
					if skipReason(&def) == "" {
						all[def.Name+"/"+string(e.Key)] = text
					}
				}
			}
		}
		return x.err
	}))
	return all
}

func (s site) wantContent(want map[string]string) {
	s.Helper()
	got := s.content()
	for key, change := range changes(want, got) {
		s.Errorf("%q is %s: %.300s, want %.300s", key, change, got[key], want[key])
	}
}

// restore runs a recovery, and returns its conflicts by key.
func (s site) restore(r Recovery, file io.ReadSeeker) (Outcome, map[string]string, error) {
	conflicts := map[string]string{}
	r.Grid, r.ByHand, r.Conflict = s.g, func(*Line) {}, func(c Conflict) error {
		conflicts[string(c.Key)] = c.Reason
		return nil
	}
	outcome, err := r.Run(s.Context(), file)
	return outcome, conflicts, err
}

// draw makes writes of every kind to a few keys. Many are refused, alike at both sites.
func (s site) draw(seed uint64, count int) {
	r := rand.New(rand.NewPCG(seed, 0))
	for range count {
		n := r.IntN(30)
		key, op := fmt.Sprint("k\xff"[:1+n%2], n), space.Op{Lease: []time.Duration{space.Forever, space.Forever, time.Hour}[r.IntN(3)]}
		switch x := r.IntN(60); x {
		case 0:
			op = space.Op{Code: space.OpTake}
		case 1:
			op.Code, op.Value = space.OpWrite, []byte{byte(r.Uint32()), '<'}[:r.IntN(3)]
		case 2:
			fields, err := msgp.FromJSON(nil, fmt.Appendf(nil, `{"n":%d,"f":%d.0,"s":"\u2028"}`, r.Int64(), n))
			must(s, err)
			op.Code, op.Kind, op.Value = space.OpWrite, space.KindFields, fields
		case 3:
			op.Code = space.OpRenew
		default:
			op.Code, op.Value = space.OpStructure, structure.Encode(nil, structuretest.Draw(r, structure.List+structure.Kind((n+x/59)%5)))
		}
		_ = s.do(grid.DefaultSpace, key, op)
	}
}

// Whatever was written after the fork, a recovery makes the new primary equal to the old one, and a second one does nothing.
func TestRecoveryMakesTheSitesEqual(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for seed := range uint64(4) {
			old, next, file := forked(t, func(s site) { s.draw(seed, 600) }, func(s site) { s.draw(seed+100, 150<<seed) })
			first, conflicts, err := next.restore(Recovery{}, bytes.NewReader(file))
			if err != nil || first.Written < 10 {
				t.Fatalf("seed %d: %+v, %v, %v", seed, first, conflicts, err)
			}
			next.wantContent(old.content())
			if again, _, err := next.restore(Recovery{}, bytes.NewReader(file)); err != nil || again != (Outcome{Earlier: first.Written}) {
				t.Errorf("seed %d: the second run has %+v, %v", seed, again, err)
			}
		}
	})
}

// With one conflict nothing is written, not even a space. Skipping the conflicts overwrites nothing that is newer than the fork.
func TestConflicts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const d = grid.DefaultSpace
		take := space.Op{Code: space.OpTake}
		_, next, file := forked(t, func(s site) {
			s.create(space.Definition{Name: "dropped"})
			for _, key := range []string{"written", "equal", "deleted", "kept", "free", "gone", "both"} {
				s.set(d, key, "fork")
			}
		}, func(s site) {
			s.create(space.Definition{Name: "new"})
			for _, key := range []string{"written", "equal", "deleted", "created", "claimed", "free"} {
				s.set(d, key, "lost")
			}
			s.set("dropped", "in dropped", "lost")
			s.set("new", "in new", "lost")
			must(t, errors.Join(s.do(d, "kept", take), s.do(d, "gone", take), s.do(d, "both", take)))
		})
		for key, value := range map[string]string{"written": "new", "equal": "lost", "created": "new", "claimed": "new", "kept": "new"} {
			next.set(d, key, value)
		}
		_, err := next.g.Claim(t.Context(), d, "claimed", grid.ClaimOptions{Lease: time.Hour})
		must(t, errors.Join(err, next.do(d, "deleted", take), next.do(d, "both", take), next.g.DropSpace(t.Context(), "dropped")))
		content := next.content()
		want := map[string]string{
			"written": reasonWritten, "equal": reasonEqual, "deleted": reasonDeleted, "created": reasonWritten, "claimed": reasonClaimed,
			"kept": reasonWritten, "both": reasonBoth, "in dropped": reasonNoSpace,
		}
		for _, r := range []Recovery{{}, {DryRun: true}, {DryRun: true, SkipConflicts: true}} {
			_, conflicts, err := next.restore(r, bytes.NewReader(file))
			if errors.Is(err, ErrConflicts) == r.SkipConflicts || !maps.Equal(conflicts, want) {
				t.Errorf("%+v: %v, %v", r, conflicts, err)
			}
			if _, err := next.g.Describe(t.Context(), "new"); err == nil {
				t.Errorf("%+v has created a space", r)
			}
			next.wantContent(content)
		}
		outcome, conflicts, err := next.restore(Recovery{SkipConflicts: true}, bytes.NewReader(file))
		if err != nil || outcome != (Outcome{Written: 3, Conflicts: len(want)}) || !maps.Equal(conflicts, want) {
			t.Errorf("%+v, %v, %v", outcome, conflicts, err)
		}
		content["default/free"], content["new/in new"] = content["default/equal"], content["default/equal"]
		delete(content, "default/gone")
		next.wantContent(content)
	})
}

// brokenFile fails after some bytes of the pass that writes, which follows the second seek.
type brokenFile struct {
	io.ReadSeeker
	seeks, left int
}

var errKilled = errors.New("killed")

func (f *brokenFile) Seek(offset int64, whence int) (int64, error) {
	f.seeks++
	return f.ReadSeeker.Seek(offset, whence)
}

func (f *brokenFile) Read(b []byte) (n int, err error) {
	if f.seeks < 2 {
		return f.ReadSeeker.Read(b)
	}
	if f.left == 0 {
		return 0, errKilled
	}
	n, err = f.ReadSeeker.Read(b[:min(len(b), f.left)])
	f.left -= n
	return n, err
}

func (s site) fill(key string, from, to int) {
	put := &structure.Put{Kind: structure.Set}
	for i := from; i < to; i++ {
		put.Elements = append(put.Elements, structure.Element{ID: fmt.Append(nil, i)})
	}
	must(s, s.request(key, put))
}

// A recovery that is interrupted anywhere, also inside of a structure, continues without a conflict.
func TestRecoveryContinues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		items := func(n int) *structure.Push {
			return &structure.Push{Values: slices.Repeat([][]byte{[]byte("item")}, n)}
		}
		old, next, file := forked(t, func(s site) {
			must(t, s.request("list", items(2100)))
			s.fill("set", 0, 10)
		}, func(s site) {
			must(t, s.request("list", items(5)))
			must(t, s.request("list", &structure.Pop{Kind: structure.List, Span: structure.Span{Stop: 2099}}))
			s.fill("set", 10, 3500)
			s.fill("new set", 0, 2500)
			must(t, s.request("set", &structure.Put{Kind: structure.Set, Elements: []structure.Element{{ID: bytes.Repeat([]byte("0"), 2000)}}}))
			s.draw(1, 100)
		})
		for left := 0; left < len(file); left += len(file) / 17 {
			if _, conflicts, err := next.restore(Recovery{}, &brokenFile{ReadSeeker: bytes.NewReader(file), left: left}); err == nil || len(conflicts) > 0 {
				t.Fatalf("after %d bytes: %v, %v", left, conflicts, err)
			}
		}
		outcome, _, err := next.restore(Recovery{}, bytes.NewReader(file))
		if must(t, err); outcome.Earlier == 0 {
			t.Errorf("nothing was written before: %+v", outcome)
		}
		next.wantContent(old.content())
	})
}

// A structure that someone writes between two of its lines is a conflict, and gets no further elements.
func TestAStructureIsWrittenMeanwhile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, next, file := forked(t, func(site) {}, func(s site) { s.fill("set", 0, 3500) })
		_, _, err := next.restore(Recovery{}, &brokenFile{ReadSeeker: bytes.NewReader(file), left: len(file) * 2 / 3})
		if err == nil {
			t.Fatal("it was not interrupted")
		}
		next.fill("set", -1, 0)
		content := next.content()
		if _, conflicts, err := next.restore(Recovery{SkipConflicts: true}, bytes.NewReader(file)); err != nil || conflicts["set"] != reasonTorn {
			t.Errorf("%v, %v", conflicts, err)
		}
		next.wantContent(content)
	})
}

// New spaces come back with their settings, and jobs in their order. Locks and other changes of spaces are only listed.
func TestSpacesJobsAndLocks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		old, next, file := forked(t, func(s site) { s.create(space.Definition{Name: "dropped"}) }, func(s site) {
			s.create(space.Definition{Name: "jobs", MaxAttempts: 3, DeadLetter: s.create(space.Definition{Name: "later"})})
			s.create(space.Definition{Name: "notes", Mode: space.Eventual})
			s.set("notes", "n", "lost")
			for i := range 20 {
				s.set("jobs", fmt.Sprint("{q}", 99-i), "job")
			}
			_, err := s.g.Lock(t.Context(), "printer", grid.LockOptions{Manual: true, Lease: time.Hour})
			must(t, errors.Join(err, s.g.DropSpace(t.Context(), "dropped")))
		})
		outcome, _, err := next.restore(Recovery{}, bytes.NewReader(file))
		if must(t, err); outcome.Skipped == 0 || !bytes.Contains(file, []byte(skipLock)) || !bytes.Contains(file, []byte(`"name":"dropped","change":"removed"`)) {
			t.Errorf("%+v of\n%s", outcome, file)
		}
		next.wantContent(old.content())
		if holders, _ := next.g.LockHolders(t.Context(), "printer"); len(holders) > 0 {
			t.Error("the lock was written")
		}
		if def, err := next.g.Describe(t.Context(), "jobs"); err != nil || def.MaxAttempts != 3 || next.g.SpaceName(def.DeadLetter) != "later" {
			t.Errorf("%+v, %v", def, err)
		}
		jobs, err := next.g.TakeMatch(t.Context(), "jobs", nil, grid.TakeOptions{Limit: 20})
		if err != nil || len(jobs) != 20 || !slices.IsSortedFunc(jobs, func(a, b grid.Entry) int { return bytes.Compare(b.Key, a.Key) }) {
			t.Errorf("%v, %v", jobs, err)
		}
	})
}

// The answers to requests with an id are recovered with their effects, so that a repeated request finds its answer.
func TestAnswersAreRecovered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		old, next, file := forked(t, func(site) {}, func(s site) {
			s.create(space.Definition{Name: access.AnswerSpace, Shape: space.ShapeFields})
			answer, err := msgp.FromJSON(nil, []byte(`{"response":1}`))
			must(t, errors.Join(err, s.do(access.AnswerSpace, "{3}id", space.Op{Code: space.OpWrite, Kind: space.KindFields, Value: answer, Lease: time.Hour})))
		})
		outcome, _, err := next.restore(Recovery{}, bytes.NewReader(file))
		if must(t, err); outcome.Written != 1 || outcome.Skipped != 0 {
			t.Errorf("%+v of\n%s", outcome, file)
		}
		next.wantContent(old.content())
	})
}

// A file that is cut, damaged or of another cluster is refused before anything is written.
func TestBadFilesWriteNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		old, next, file := forked(t, func(site) {}, func(s site) {
			s.set(grid.DefaultSpace, "{a}first", "lost")
			s.fill("{a}set", 0, 2500)
		})
		lines := slices.Collect(bytes.Lines(file))
		without := func(i int) []byte { return bytes.Join(slices.Delete(slices.Clone(lines), i, i+1), nil) }
		for want, bad := range map[string][]byte{
			"no last line":            without(len(lines) - 1),
			"lacks some of its lines": without(3),
			"one header":              without(0),
			"follows the last line":   append(slices.Clone(file), lines[1]...),
			"has format 2":            bytes.Replace(file, []byte(`"format":1`), []byte(`"format":2`), 1),
			"no kind of structure":    bytes.ReplaceAll(file, []byte(`:"set"`), []byte(`:"bag"`)),
			"line 5":                  file[:len(file)-len(lines[5])-100],
		} {
			if _, _, err := next.restore(Recovery{SkipConflicts: true}, bytes.NewReader(bad)); !errors.Is(err, ErrFile) || !strings.Contains(err.Error(), want) {
				t.Errorf("%v, want %q", err, want)
			}
		}
		if _, _, err := old.restore(Recovery{}, bytes.NewReader(file)); !strings.Contains(fmt.Sprint(err), "is from cluster") {
			t.Errorf("at another cluster: %v", err)
		}
		next.wantContent(map[string]string{})
	})
}

// An old site that has lost changes in a cold start has no tail that would undo them at the new one.
func TestASiteThatIsBehindTheFork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		old, next, _ := forked(t, func(s site) { s.set(grid.DefaultSpace, "{a}changed", "older") }, func(site) {})
		next.set(grid.DefaultSpace, "{a}changed", "newer")
		next.set(grid.DefaultSpace, "{a}created", "newer")
		var out bytes.Buffer
		must(t, withStates(t.TempDir(), func(fork, lost *state) error { // the two grids have different histories
			must(t, errors.Join(fork.copyGrid(t.Context(), next.g), lost.copyGrid(t.Context(), old.g)))
			s := saver{fork: fork, lost: lost, out: json.NewEncoder(&out), now: time.Now(), sortedKeys: sortedKeys}
			if must(t, s.save(t.Context(), Header{})); s.counts != (Counts{Skipped: 1}) || !strings.Contains(out.String(), skipUnknown) {
				t.Errorf("%+v of\n%s", s.counts, &out)
			}
			return nil
		}))
	})
}

// A verification counts the keys whose version, value, lease or elements differ, and those that one side lacks.
func TestVerifyFindsEachDifference(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const d = grid.DefaultSpace
		put := func(value string) *structure.Put {
			return &structure.Put{Kind: structure.Map, Elements: []structure.Element{{ID: []byte("f"), Value: msgp.AppendString(nil, []byte(value))}}}
		}
		a, b, _ := forked(t, func(s site) { s.set(d, "equal", "x") }, func(site) {})
		a.set(d, "{t}value", "a")
		b.set(d, "{t}value", "b")
		must(t, errors.Join(a.request("{t}element", put("a")), b.request("{t}element", put("b"))))
		must(t, errors.Join(a.do(d, "{t}lease", space.Op{Code: space.OpWrite, Lease: time.Hour}), b.do(d, "{t}lease", space.Op{Code: space.OpWrite})))
		a.set(d, "{t}only a", "x")
		a.set(d, "{t}version", "x")
		b.set(d, "{t}version", "x")
		b.set(d, "{t}only b", "x")
		must(t, withStates(t.TempDir(), func(stored, live *state) error {
			must(t, errors.Join(stored.copyGrid(t.Context(), a.g), live.copyGrid(t.Context(), b.g)))
			v := verifySpace(t.Context(), stored, live, named(live.account.Spaces(), d))
			if got := fmt.Sprintf("%d %d %s", v.Entries, v.Different, v.Examples); got != "6 6 [{t}element {t}lease {t}only a {t}only b {t}value {t}version]" {
				t.Error(got)
			}
			return nil
		}))
	})
}

// No file makes the reader or the decoder of writes panic.
func FuzzFile(f *testing.F) {
	const header = `{"tail":{"format":1}}` + "\n"
	f.Add(header + `{"entry":{"space":"s","key":{"$bytes":"/w=="},"fork":{"version":1},"lost":{"fields":{"a":1}}}}` + "\n" + `{"end":{}}`)
	f.Add(header + `{"entry":{"key":"k","lost":{"structure":{"$structure":"list","length":1}},"removed":[{"id":"8000000000000001","value":"a"}]}}`)
	f.Fuzz(func(t *testing.T, text string) {
		for l, err := range readLines(strings.NewReader(text)) {
			if err != nil && !errors.Is(err, ErrFile) {
				t.Fatal(err)
			}
			if err != nil || l.Entry == nil {
				continue
			}
			if w, err := decodeWrite(l.number, l.Entry); err == nil && w.conflict(&space.Definition{}, current{}, time.Unix(1, 0)) == "" {
				w.ops(&space.Definition{}, 0, time.Unix(1, 0))
			}
		}
	})
}
