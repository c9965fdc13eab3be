//go:build proof

package sites

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/backup/repo"
	"github.com/spacegrid/spacegrid/internal/proof/binarytest"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab/labtest"
)

const (
	east, west, north = "east", "west", "north"

	partitions = 8
	interval   = time.Second
	backupName = "dr"
	// memberMemory limits each member's changelog to a sixteenth of it.
	memberMemory = 512 << 20
	// probeTime limits a request to an HTTP port.
	probeTime = 5 * time.Second
	// exitConflict is the status of a command that was refused, and changed nothing.
	exitConflict = 5
)

// site is the members of one site. Those of all sites have the same names, as they do in Kubernetes.
type site struct {
	*lab.Lab
	name string
}

// stage is a secured grid at two sites.
type stage struct {
	testing.TB
	storage          *storage
	dir              string // has the certificates, the token and the secrets of sinks
	artifacts        string
	login            grid.Login
	web              http.Client
	primary, standby *site
	// client has the addresses of both sites, and is never dialed again.
	client *grid.Grid

	table *table // nil without that sink
	// settled is the state at the end of the last round. Each round has keys of its own, so it never changes.
	settled state
	rounds  int
}

// newStage starts three members at the primary, and two at the standby.
func newStage(t testing.TB, storage *storage) *stage {
	s := openStage(t, storage, 2, "--max-memory", strconv.Itoa(memberMemory), "--partitions", strconv.Itoa(partitions))
	s.startPrimary()
	s.addStandby()
	return s
}

func openStage(t testing.TB, storage *storage, standbyMembers int, flags ...string) *stage {
	s := &stage{TB: t, storage: storage, dir: t.TempDir(), artifacts: t.ArtifactDir()}
	_, err := labtest.Run(t.Context(), binarytest.Path(t), "cert", "new", s.path("certs"))
	must(t, errors.Join(err, os.Mkdir(s.path("secrets"), 0o700)))
	s.login.CAFile = s.path("certs/ca.crt")
	authority, err := os.ReadFile(s.login.CAFile)
	must(t, err)
	trust := &tls.Config{RootCAs: x509.NewCertPool(), MinVersion: tls.VersionTLS13}
	trust.RootCAs.AppendCertsFromPEM(authority)
	s.web = http.Client{Timeout: probeTime, Transport: &http.Transport{TLSClientConfig: trust}}
	s.primary, s.standby = s.openSite(east, 3, flags...), s.openSite(west, standbyMembers, append(flags, "--standby-of", storage.url)...)
	return s
}

func (s *stage) path(name string) string { return filepath.Join(s.dir, name) }

func (s *stage) openSite(name string, members int, flags ...string) *site {
	x := &site{name: name, Lab: labtest.Open(s, lab.Config{
		Members: members, DiskBytes: -1, Doors: true, Env: environment(name),
		Flags: slices.Concat(flags, []string{"--site", name, "--certs", s.path("certs"), "--secrets-dir", s.path("secrets"), "--backup-dir", s.storage.dir, "--audit", s.path("audit")}),
	})}
	s.Cleanup(func() { s.keepLogs(x) })
	return x
}

// keepLogs copies the whole logs of a site's members into the test's artifacts, which go test -artifacts keeps.
func (s *stage) keepLogs(x *site) {
	for _, m := range x.All() {
		if p := m.Process(); p != nil {
			text, err := os.ReadFile(p.Log())
			must(s, errors.Join(err, os.WriteFile(filepath.Join(s.artifacts, x.name+"-"+m.Name()+".log"), text, 0o600)))
		}
	}
}

// startPrimary forms the grid, and dials the client.
func (s *stage) startPrimary() {
	must(s, s.primary.StartAll())
	s.awaitPrimary()
	token, err := labtest.Run(s.Context(), binarytest.Path(s), "user", "add", "admin", "admin", "--admin", s.primary.Member(0).Dir())
	must(s, errors.Join(err, os.WriteFile(s.path("token"), token, 0o600)))
	s.login.Token = string(bytes.TrimSpace(token))
	s.client = s.dial(s.primary, s.standby)
}

func (s *stage) addStandby() {
	s.setBackup("--site", s.primary.name)
	must(s, s.standby.StartAll())
	s.awaitFollowing(s.standby)
}

func (s *stage) setBackup(flags ...string) {
	s.mustRun(s.primary, append([]string{"backup", "add", backupName, "--to", s.storage.url, "--interval", interval.String()}, flags...)...)
}

func addresses(sites ...*site) (all []string) {
	for _, x := range sites {
		all = append(all, x.Addrs()...)
	}
	return all
}

func (s *stage) dial(sites ...*site) *grid.Grid {
	return labtest.Dial(s, func(ctx context.Context) (*grid.Grid, error) {
		return grid.DialWith(ctx, s.login.Dial, addresses(sites...)...)
	})
}

// command returns a command line of the operator, who knows the addresses of some sites.
func (s *stage) command(ctx context.Context, sites []*site, args ...string) *exec.Cmd {
	if len(sites) > 0 {
		args = append(args, "--addr", strings.Join(addresses(sites...), ","), "--ca", s.login.CAFile, "--token-file", s.path("token"))
	}
	c := exec.CommandContext(ctx, binarytest.Path(s), args...) //nolint:gosec // the program under test
	c.Env = append(os.Environ(), environment(operator)...)
	return c
}

// run runs a command at a site, or without a grid if that is nil.
func (s *stage) run(at *site, args ...string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(s.Context(), patience)
	defer cancel()
	if at == nil {
		return labtest.Output(s.command(ctx, nil, append(args, "--from", s.storage.url)...))
	}
	return labtest.Output(s.command(ctx, []*site{at}, args...))
}

func (s *stage) mustRun(at *site, args ...string) []byte {
	s.Helper()
	out, err := s.run(at, args...)
	must(s, err)
	return out
}

// ask runs a command, and decodes its output.
func (s *stage) ask(into any, at *site, args ...string) {
	s.Helper()
	must(s, json.Unmarshal(s.mustRun(at, append(args, "-o", "json")...), into))
}

func exitStatus(err error) int {
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		return exit.ExitCode()
	}
	return 0
}

// get returns the status and the body of a path on a member's HTTP port.
func (s *stage) get(ctx context.Context, at *site, member int, path string) (int, string, error) {
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://"+at.Door("http", member)+path, http.NoBody)
	if err != nil {
		return 0, "", err
	}
	if path == "/metrics" {
		r.Header.Set("Authorization", "Bearer "+s.login.Token)
	}
	answer, err := s.web.Do(r)
	if err != nil {
		return 0, "", err
	}
	defer answer.Body.Close()
	body, err := io.ReadAll(answer.Body)
	return answer.StatusCode, string(body), err
}

// awaitAnswer waits until all members of a site answer a path with a status, and a body that has some words.
func (s *stage) awaitAnswer(at *site, path string, status int, words string) {
	s.Helper()
	await(s, fmt.Sprintf("%s answers %s with %d %q", at.name, path, status, words), func(ctx context.Context) error {
		must(s, at.Died())
		for i := range at.Members() {
			if got, body, err := s.get(ctx, at, i, path); err != nil || got != status || !strings.Contains(body, words) {
				return errors.Join(err, fmt.Errorf("member %d: %d %q", i+1, got, body))
			}
		}
		return nil
	})
}

func (s *stage) awaitPrimary() {
	s.Helper()
	s.awaitAnswer(s.primary, "/primaryz", http.StatusOK, "")
}

// awaitReplaced waits until a former primary is sealed, and names the new one.
func (s *stage) awaitReplaced(old *site) {
	s.Helper()
	s.awaitAnswer(old, "/primaryz", http.StatusServiceUnavailable, "site "+s.primary.name+" is the primary")
	s.awaitAnswer(old, "/readyz", http.StatusOK, "")
}

// awaitHead waits until the newest log object passes a check, and returns it.
func (s *stage) awaitHead(what string, ok func(*repo.Head) bool) (head repo.Head) {
	s.Helper()
	await(s, what, func(ctx context.Context) (err error) {
		if head, err = s.storage.Head(ctx); err == nil && !ok(&head) {
			err = fmt.Errorf("object %d has %+v", head.Number, head.Primary)
		}
		return err
	})
	return head
}

// awaitStored waits until the repository has every write so far. The clock of the primary must be right.
func (s *stage) awaitStored() {
	s.Helper()
	now := time.Now()
	s.awaitHead("all writes are stored", func(h *repo.Head) bool { return h.Begun() && h.Primary.Until.After(now) })
}

// awaitFollowing waits until all members of a site have applied a state of the current primary.
func (s *stage) awaitFollowing(x *site) {
	s.Helper()
	head := s.awaitHead("the primary has a snapshot", func(h *repo.Head) bool {
		return h.Primary.Site == s.primary.name && h.Begun() && h.Spans.Restorable().Open() != nil
	})
	began := head.Spans.Open().Snapshots[0].At
	await(s, x.name+" follows", func(ctx context.Context) error {
		must(s, x.Died())
		all, err := s.storage.Reports(ctx)
		good := slices.DeleteFunc(slices.Clone(all), func(p repo.Progress) bool {
			return p.Site != x.name || p.Generation != head.Primary.Generation || p.Applied.Before(began) || p.Trouble != ""
		})
		if err == nil && len(good) < x.Members() {
			err = fmt.Errorf("the reports are %+v", all)
		}
		return err
	})
	s.awaitAnswer(x, "/primaryz", http.StatusServiceUnavailable, "is a standby")
	s.awaitAnswer(x, "/readyz", http.StatusOK, "")
}

func (s *stage) generation() uint64 {
	return s.awaitHead("read the log", func(*repo.Head) bool { return true }).Primary.Generation
}

// changeRoles notes that the standby has been promoted, and waits until it serves.
func (s *stage) changeRoles() {
	s.Helper()
	s.primary, s.standby = s.standby, s.primary
	s.awaitPrimary()
}

func (s *stage) hasUser(name string) bool {
	return bytes.Contains(s.mustRun(s.primary, "user", "list"), []byte("\n"+name+" "))
}
