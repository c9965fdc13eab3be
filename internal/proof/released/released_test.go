//go:build proof

package released

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"log/slog"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/gateway/web"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/disk/store"
)

// unpack extracts what a release has written.
func unpack(t *testing.T, archive string) (dir string) {
	t.Helper()
	f, err := os.Open(archive)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	z, err := gzip.NewReader(f)
	if err != nil {
		t.Fatal(err)
	}
	dir = t.TempDir()
	for in := tar.NewReader(z); ; {
		h, err := in.Next()
		if errors.Is(err, io.EOF) {
			return dir
		}
		if err != nil {
			t.Fatal(err)
		}
		path := filepath.Join(dir, filepath.FromSlash(h.Name))
		if h.Typeflag == tar.TypeDir {
			err = os.MkdirAll(path, 0o755)
		} else {
			var b []byte
			if b, err = io.ReadAll(in); err == nil {
				err = os.WriteFile(path, b, 0o644)
			}
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}

// shown is what a version shows of a grid: definitions by name, and the entries of each
// space by key.
type shown struct {
	spaces  map[string]map[string]any
	entries map[string]map[string]entry
}

type entry struct {
	Key     string          `json:"key"`
	Version uint64          `json:"version"`
	Value   json.RawMessage `json:"value"`
	Token   string          `json:"token"` // of a claim
}

func (s *shown) read(t *testing.T, name string, lines []byte) {
	t.Helper()
	all := map[string]entry{}
	for line := range bytes.Lines(lines) {
		var e entry
		if err := json.Unmarshal(line, &e); err != nil {
			t.Fatalf("%s: %v in %.100s", name, err, line)
		}
		if e.Version > 0 { // the last line is none
			all[e.Key] = e
		}
	}
	s.entries[name] = all
}

func (s *shown) define(t *testing.T, list []byte) {
	t.Helper()
	var all struct {
		Spaces []map[string]any `json:"spaces"`
	}
	if err := json.Unmarshal(list, &all); err != nil {
		t.Fatal(err)
	}
	for _, def := range all.Spaces {
		s.spaces[def["name"].(string)] = def
	}
}

// then returns what the release itself showed.
func then(t *testing.T, dir string) *shown {
	t.Helper()
	s := &shown{map[string]map[string]any{}, map[string]map[string]entry{}}
	s.define(t, readFile(t, filepath.Join(dir, "spaces.json")))
	for name := range s.spaces {
		s.read(t, name, readFile(t, filepath.Join(dir, name+".jsonl")))
	}
	return s
}

func readFile(t *testing.T, path string) []byte {
	t.Helper()
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// now returns what this version shows through the same door.
func now(t *testing.T, g *grid.Grid, names []string) *shown {
	t.Helper()
	door, err := web.New(web.Config{Grid: g, Self: "m1", Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	defer door.Close()
	ask := func(method, path, body string) []byte {
		r := httptest.NewRequestWithContext(t.Context(), method, "http://127.0.0.1"+path, strings.NewReader(body))
		r.Header.Set("Accept", "application/jsonl")
		r.Header.Set("Content-Type", "application/json")
		w := httptest.NewRecorder()
		door.ServeHTTP(w, r)
		if w.Code != http.StatusOK {
			t.Fatalf("%s %s: %d %s", method, path, w.Code, w.Body)
		}
		return w.Body.Bytes()
	}
	s := &shown{map[string]map[string]any{}, map[string]map[string]entry{}}
	s.define(t, ask(http.MethodGet, "/v1/spaces", ""))
	for _, name := range names {
		query := `{"limit":0,"allow_scan":true}`
		if _, limited := s.spaces[name]["memory_limit"]; limited {
			query = `{"limit":0,"archive":true}`
		}
		s.read(t, name, ask(http.MethodPost, "/v1/spaces/"+name+"/query", query))
	}
	return s
}

// compare fails the test for whatever was there and is not as it was. Definitions may say
// more than they did.
func compare(t *testing.T, was, is *shown) {
	t.Helper()
	for name, def := range was.spaces {
		for field, value := range def {
			if !equal(value, is.spaces[name][field]) {
				t.Errorf("space %s: %s was %v and is %v", name, field, value, is.spaces[name][field])
			}
		}
	}
	for name, entries := range was.entries {
		if len(entries) != len(is.entries[name]) {
			t.Errorf("space %s had %d entries and has %d", name, len(entries), len(is.entries[name]))
		}
		for key, e := range entries {
			if got := is.entries[name][key]; got.Version != e.Version || !equal(got.Value, e.Value) {
				t.Errorf("%s in %s was %d %.80s and is %d %.80s", key, name, e.Version, e.Value, got.Version, got.Value)
			}
		}
	}
}

func equal(a, b any) bool {
	x, errX := json.Marshal(a)
	y, errY := json.Marshal(b)
	return errX == nil && errY == nil && bytes.Equal(x, y)
}

// open starts a member in a folder, as its owner would.
func open(t *testing.T, dir string) *grid.Grid {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	g, err := grid.Open(ctx, grid.Config{Name: "m1", Dir: dir, OnFatal: func(err error) { t.Errorf("the member has to end: %v", err) }})
	if err != nil {
		t.Fatal(err)
	}
	return g
}

// wantWhole fails the test if anything below dir was taken for damaged.
func wantWhole(t *testing.T, dir string) {
	t.Helper()
	err := filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
		if strings.Contains(path, ".damaged-") || filepath.Base(path) == "DAMAGED" {
			t.Errorf("%s was set aside or marked", path)
		}
		return err
	})
	if err != nil {
		t.Error(err)
	}
}

// What a released version has stored opens, whole: a member's folder, a copy of its store
// and a writer's folder. Claims and their tokens hold.
func TestReleasedDataOpens(t *testing.T) {
	archives, err := filepath.Glob("testdata/*.tar.gz")
	if err != nil || len(archives) == 0 {
		t.Fatal("there is no data", err)
	}
	for _, archive := range archives {
		t.Run(strings.TrimSuffix(filepath.Base(archive), ".tar.gz"), func(t *testing.T) {
			t.Parallel()
			dir := unpack(t, archive)
			was := then(t, filepath.Join(dir, "shown"))
			t.Run("member", func(t *testing.T) { openMember(t, dir, was) })
			t.Run("copy", func(t *testing.T) { openCopy(t, dir, was) })
			t.Run("writer", func(t *testing.T) { openWriter(t, filepath.Join(dir, "writer", "store"), was) })
			wantWhole(t, dir)
		})
	}
}

// claims returns the entries that were claimed when the release stopped.
func claims(t *testing.T, dir string) (all []entry) {
	t.Helper()
	for line := range bytes.Lines(readFile(t, filepath.Join(dir, "shown", "claim.json"))) {
		var e entry
		if err := json.Unmarshal(line, &e); err != nil {
			t.Fatal(err)
		}
		all = append(all, e)
	}
	return all
}

func openMember(t *testing.T, dir string, was *shown) {
	g := open(t, filepath.Join(dir, "data"))
	defer func() {
		if err := g.Close(); err != nil {
			t.Error(err)
		}
	}()
	compare(t, was, now(t, g, slices.Collect(maps.Keys(was.entries))))
	if !slices.ContainsFunc(g.Sinks(), func(d grid.SinkDefinition) bool {
		return d.Name == "archive" && d.Kind == "writer" && slices.Equal(d.Spaces, []string{"jobs", "seats"})
	}) {
		t.Errorf("the sinks are %+v", g.Sinks())
	}
	held := claims(t, dir)
	for i, e := range held {
		token, err := grid.ParseToken(e.Token)
		if err != nil {
			t.Fatal(err)
		}
		if i == 0 {
			err = g.Ack(t.Context(), "jobs", []byte(e.Key), token)
		} else {
			err = g.Nack(t.Context(), "jobs", []byte(e.Key), token, grid.NackOptions{})
		}
		if err != nil {
			t.Errorf("the claim of %s: %v", e.Key, err)
		}
	}
	jobs := now(t, g, []string{"jobs"}).entries["jobs"]
	if _, there := jobs[held[0].Key]; there || len(jobs) != len(was.entries["jobs"])+len(held)-1 {
		t.Errorf("%d jobs are left, the first that was claimed among them: %v", len(jobs), there)
	}
}

// openCopy starts a grid from a copy of the store alone. Claims are over then.
func openCopy(t *testing.T, dir string, was *shown) {
	restored := filepath.Join(dir, "restored")
	partitions := func(account []byte) (int, error) {
		stored, err := grid.DecodeAccount(account)
		return stored.Count, err
	}
	if _, err := store.Restore(t.Context(), filepath.Join(dir, "copy"), filepath.Join(restored, "store"), partitions); err != nil {
		t.Fatal(err)
	}
	g := open(t, restored)
	defer func() {
		if err := g.Close(); err != nil {
			t.Error(err)
		}
	}()
	free := &shown{was.spaces, maps.Clone(was.entries)}
	free.entries["jobs"] = maps.Clone(was.entries["jobs"])
	for _, e := range claims(t, dir) {
		free.entries["jobs"][e.Key] = e
	}
	compare(t, free, now(t, g, slices.Collect(maps.Keys(was.entries))))
}

// openWriter opens what a writer was fed: two of the spaces, with the entries that were
// claimed.
func openWriter(t *testing.T, dir string, was *shown) {
	s, err := store.OpenAnew(store.Config{Dir: dir, OnFatal: func(err error) { t.Error(err) }})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	if owner, err := s.Owner(); owner != store.Writer || err != nil {
		t.Errorf("the store belongs to %v, %v", owner, err)
	}
	n, err := s.Snapshot()
	if err != nil {
		t.Fatal(err)
	}
	defer n.Close()
	names, versions := map[space.ID]string{}, map[string]map[string]uint64{}
	err = n.Marks(func(p space.PartitionID, m store.Mark) error {
		spaces, err := n.Spaces(p, m.Generation)
		if err != nil {
			return err
		}
		for _, s := range spaces {
			names[s.Definition.ID] = s.Definition.Name
			if versions[s.Definition.Name] == nil {
				versions[s.Definition.Name] = map[string]uint64{}
			}
		}
		return n.Scan(t.Context(), p, m.Generation, func(id space.ID, key []byte, r *store.Row) error {
			versions[names[id]][string(key)] = uint64(r.Version)
			return nil
		})
	})
	if err != nil {
		t.Fatal(err)
	}
	for name, claimed := range map[string]int{"seats": 0, "jobs": 2} {
		if len(versions[name]) != len(was.entries[name])+claimed {
			t.Errorf("the writer has %d entries of %s, want %d", len(versions[name]), name, len(was.entries[name])+claimed)
		}
		for key, e := range was.entries[name] {
			if versions[name][key] != e.Version {
				t.Errorf("%s in %s was %d and is %d", key, name, e.Version, versions[name][key])
			}
		}
	}
	if len(versions) != 2 {
		t.Errorf("the writer has %d spaces", len(versions))
	}
}
