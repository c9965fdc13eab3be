package web

import (
	"errors"
	"net"
	"net/http"

	"github.com/spacegrid/spacegrid/gateway/form"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/live"
)

// newSockets returns the server of /v1/ws.
func (s *Server) newSockets() *live.Server {
	return live.NewServer(live.Config{
		Grid: s.grid, Limits: live.SocketLimits(s.limits.Sockets), Self: s.config.Self, PublishTimeout: s.limits.RequestTimeout,
		Decode: decodeMessage, ParseFilter: parseSocketFilter, Explain: explainToSocket,
		CountReset:   func(reason string) { s.metrics.resets.WithLabelValues(reason).Inc() },
		CountRefusal: s.metrics.refused.Inc,
	})
}

func decodeMessage(message []byte, into any) error {
	if err := decodeStrict(message, into); err != nil {
		return errors.New(problemOf(err).Message)
	}
	return nil
}

func parseSocketFilter(f live.Filter) (template grid.Template, where grid.Condition, err error) {
	if template, err = form.ParseTemplate(f.Template); err != nil {
		return nil, where, err
	}
	args, err := form.ParseArgs(f.Args)
	if err != nil || f.Where == "" {
		return template, where, err
	}
	if _, err := form.ParseCondition(f.Where, args); err != nil {
		return nil, where, err
	}
	return template, grid.Where(f.Where, args...), nil
}

func explainToSocket(err error) live.Failure {
	var p *Problem
	switch {
	case errors.Is(err, live.ErrNoSubscription):
		p = problem(codeNoSub, "")
	case errors.Is(err, live.ErrTooManySubscriptions):
		p = problem(codeSubsLimit, "")
	case errors.Is(err, live.ErrUnread), errors.Is(err, grid.ErrMissedMessages):
		p = problem(codeMissed, detail(err))
	default:
		p = problemOf(err)
	}
	return live.Failure{Code: p.Code, Name: p.Name, Message: p.Message, Hint: p.Hint, Retryable: p.Retryable, Indeterminate: p.Indeterminate}
}

// websocket upgrades the request to a grid.v1 connection.
func (s *Server) websocket(w http.ResponseWriter, r *http.Request) error {
	switch {
	case !live.AllowsOrigin(r, s.guard.origins):
		return problem(codeForeignPage, "a page of "+r.Header.Get("Origin")+" may not subscribe")
	case live.CheckProtocol(w, r) != nil:
		return problem(codeUpgrade, "")
	case s.draining.Load():
		return problem(codeDraining, "")
	}
	user, secret := credentialsOf(r)
	switch err := s.sockets.Upgrade(w, r, user, secret); {
	case errors.Is(err, live.ErrFull):
		return problem(codeTooMany, "")
	case err != nil:
		return invalid(err.Error(), "")
	}
	return nil
}

func (s *Server) listSubscriptions(w http.ResponseWriter, _ *http.Request) error {
	return writeJSON(w, http.StatusOK, map[string][]live.Status{"subscriptions": s.sockets.List()})
}

// otherHTTPAddrs returns the HTTP addresses of the other active members, for clients to fail over
// to.
func (s *Server) otherHTTPAddrs() []string {
	others := []string{}
	for _, m := range s.grid.Members() {
		if m.ID != s.config.Self && m.HTTP != "" && m.State == grid.MemberActive {
			others = append(others, reachable(&m))
		}
	}
	return others
}

// reachable returns a member's HTTP address. If the member listens on all interfaces, it uses the
// host of the member's peer address.
func reachable(m *grid.Member) string {
	host, port, err := net.SplitHostPort(m.HTTP)
	if err == nil && (host == "" || net.ParseIP(host).IsUnspecified()) {
		return net.JoinHostPort(hostOnly(m.Peer), port)
	}
	return m.HTTP
}
