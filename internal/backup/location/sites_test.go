package location

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/internal/backup/repo"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// racingS3 is a bucket in which each conditional put meets another.
type racingS3 struct {
	// checksFirst makes a put wait between its check and its write, until a second one has passed the check. Otherwise the first
	// two puts of each object are answered as Amazon answers concurrent ones.
	checksFirst bool

	mu      sync.Mutex
	objects map[string][]byte
	puts    map[string]int
	second  chan struct{}
}

func (s *racingS3) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	refuse := func(status int, code string) {
		w.WriteHeader(status)
		fmt.Fprintf(w, "<Error><Code>%s</Code></Error>", code)
	}
	body, _ := io.ReadAll(r.Body)
	s.mu.Lock()
	defer s.mu.Unlock()
	name := r.URL.Path
	switch stored, exists := s.objects[name]; {
	case r.Method == http.MethodDelete:
		delete(s.objects, name)
		w.WriteHeader(http.StatusNoContent)
	case r.Method == http.MethodGet:
		w.Header().Set("Last-Modified", time.Now().UTC().Format(http.TimeFormat))
		_, _ = w.Write(stored)
	case exists:
		refuse(http.StatusPreconditionFailed, "PreconditionFailed")
	case s.checksFirst:
		if s.puts[name]++; s.puts[name] == 2 {
			close(s.second)
		}
		s.mu.Unlock()
		<-s.second
		s.mu.Lock()
		s.objects[name] = body
	case s.puts[name] < 2:
		s.puts[name]++
		refuse(http.StatusConflict, "ConditionalRequestConflict")
	default:
		s.objects[name] = body
	}
}

// A storage that checks first and writes later fails the race. One that answers concurrent puts with a conflict passes it.
func TestARaceOfPuts(t *testing.T) {
	for checksFirst, want := range map[bool]string{true: "has no atomic conditional put", false: "<nil>"} {
		mock := &racingS3{checksFirst: checksFirst, objects: map[string][]byte{}, puts: map[string]int{}, second: make(chan struct{})}
		server := httptest.NewServer(mock)
		r, err := opener.Open("s3://bucket/shop?region=here&access-key=env:KEY&secret-key=env:KEY&endpoint=" + server.URL)
		if err == nil {
			err = r.ProbeRace(t.Context())
		}
		if server.Close(); !strings.Contains(fmt.Sprint(err), want) || len(mock.objects) > 0 {
			t.Errorf("%v, want %s; %d objects are left", err, want, len(mock.objects))
		}
	}
}

// Files that other programs leave among the reports are neither sites nor members.
func TestStrayFilesAmongReports(t *testing.T) {
	ctx, dir := t.Context(), t.TempDir()
	r, err := opener.Open("file://" + dir)
	must(t, err)
	must(t, r.Report(ctx, &repo.Progress{Site: "west", Member: "w1"}))
	for _, in := range []string{"", "sites", "sites/west", "sites/west/w1"} {
		must(t, os.WriteFile(filepath.Join(dir, in, ".DS_Store"), nil, 0o600))
	}
	if all, err := r.Reports(ctx); err != nil || len(all) != 1 {
		t.Errorf("the reports: %v, %v", all, err)
	}
	if members, err := r.Forget(ctx, "west"); err != nil || members != 1 {
		t.Errorf("%d members were forgotten: %v", members, err)
	}
	if _, err := directory(filepath.Join(dir, ".DS_Store")).List(ctx, "log"); err == nil {
		t.Error("a file passes for an empty repository")
	}
}

// What root stores beside the objects of members belongs to their user.
func TestRootStoresAsTheMembers(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("only root can give a file away")
	}
	members, d := owner{4321, 4322}, directory(t.TempDir())
	must(t, errors.Join(os.Mkdir(d.path("log"), 0o700), os.Chown(d.path("log"), members.user, members.group)))
	must(t, errors.Join(d.Put(t.Context(), "log/000/001", nil), d.Put(t.Context(), "tails/1/saved", nil)))
	must(t, filepath.Walk(string(d), func(path string, info fs.FileInfo, err error) error {
		if has, _ := ownerOf(info); path != string(d) && has != members {
			t.Errorf("%s belongs to %v", path, has)
		}
		return err
	}))
}
