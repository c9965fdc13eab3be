package web

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/spacegrid/spacegrid/internal/admin/engine"
	"github.com/spacegrid/spacegrid/internal/network/access"
	"github.com/spacegrid/spacegrid/internal/sys/seal"
)

// readyTimeout bounds the checks of /readyz, so that a load balancer that asks
// every few seconds has an answer of a member that hangs.
const readyTimeout = 2 * time.Second

// check is one condition for being ready.
type check struct {
	name string
	ask  func(*Server, context.Context) error
}

func (s *Server) checks() []check {
	all := []check{
		{"draining", (*Server).notDraining},
		{"formed", (*Server).formed},
		{"member", (*Server).memberReady},
	}
	if s.grid.Node() == nil || engine.Host(s.grid).Dispatcher().HasUnits() {
		all = append(all, check{"units", (*Server).unitsReady})
	}
	if starting := engine.Host(s.grid).Starting; starting != nil {
		all = append(all, check{"apply", func(*Server, context.Context) error { return starting() }})
	}
	return all
}

// unitsReady checks that a worker has loaded its views and that they are current. A member serves data
// without those, so there only the application's own checks count.
func (s *Server) unitsReady(context.Context) error {
	if s.grid.Node() == nil {
		return engine.Host(s.grid).Ready()
	}
	return engine.Host(s.grid).Dispatcher().Healthy()
}

func (s *Server) notDraining(context.Context) error {
	if s.unready.Load() {
		return errors.New("the member is about to stop")
	}
	return nil
}

func (s *Server) formed(context.Context) error {
	if s.grid.Partitions() > 0 {
		return nil
	}
	if s.monitor != nil {
		if why := s.monitor.Waiting(); why != "" {
			return fmt.Errorf("the cluster is not formed: %s", why)
		}
	}
	return errors.New("the cluster is not formed")
}

func (s *Server) memberReady(ctx context.Context) error {
	if s.config.Self == "" {
		return nil
	}
	var st struct {
		Ready     bool   `json:"ready"`
		Deploying string `json:"deploying"`
	}
	if err := s.ask(ctx, "status", &st); err != nil {
		return err
	}
	if st.Deploying != "" {
		return errors.New(st.Deploying)
	}
	if !st.Ready {
		return errors.New("the member does not serve all its groups yet, or its store is being filled (spacegrid status)")
	}
	return nil
}

// healthz says that the process answers, whatever the cluster does: a process
// that waits for others must not be restarted for it.
func (s *Server) healthz(w http.ResponseWriter, _ *http.Request) error {
	return writeBody(w, http.StatusOK, "text/plain; charset=utf-8", []byte("ok\n"))
}

// readyz says whether requests should be sent here. ?verbose lists the checks,
// ?exclude=name leaves one out.
func (s *Server) readyz(w http.ResponseWriter, r *http.Request) error {
	return s.answerChecks(w, r, s.checks())
}

// primaryz is readyz for a load balancer in front of several sites: it also fails at a site that is sealed.
func (s *Server) primaryz(w http.ResponseWriter, r *http.Request) error {
	return s.answerChecks(w, r, append(s.checks(), check{"primary", (*Server).unsealed}))
}

func (s *Server) unsealed(context.Context) error {
	if s.monitor == nil {
		return nil // a worker follows the primary by itself
	}
	if refusal := s.monitor.Seal.State().Refusal(seal.Request); refusal != nil {
		return errors.New(refusal.Why)
	}
	return nil
}

func (s *Server) answerChecks(w http.ResponseWriter, r *http.Request, checks []check) error {
	ctx, cancel := context.WithTimeout(access.With(r.Context(), nil), readyTimeout) // the member asks itself
	defer cancel()
	query := r.URL.Query()
	var lines strings.Builder
	status := http.StatusOK
	for _, c := range checks {
		if slices.Contains(query["exclude"], c.name) {
			fmt.Fprintf(&lines, "[ ] %s excluded\n", c.name)
			continue
		}
		if err := c.ask(s, ctx); err != nil {
			status = http.StatusServiceUnavailable
			fmt.Fprintf(&lines, "[-] %s failed: %v\n", c.name, err)
			continue
		}
		fmt.Fprintf(&lines, "[+] %s ok\n", c.name)
	}
	verdict := "ready\n"
	if status != http.StatusOK {
		verdict = "not ready\n"
		w.Header().Set("Retry-After", retryAfter)
	}
	if !query.Has("verbose") && status == http.StatusOK {
		lines.Reset()
	}
	return writeBody(w, status, "text/plain; charset=utf-8", []byte(lines.String()+verdict))
}
