package remote

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"sync"

	"github.com/spacegrid/spacegrid/datapump"
	"github.com/spacegrid/spacegrid/internal/network/wire"
)

const (
	// maxConns bounds the connections of a server: one for each member of the
	// largest cluster, and as many that are about to end.
	maxConns = 1024
	// maxCalls limits the concurrent requests of one connection. A pump sends one at a time, but
	// operators may list, replay and drop dead letters alongside it.
	maxCalls = 64
	// idleTimeout ends connections whose other end has vanished; living ones ping.
	idleTimeout = 4 * pingTimeout
)

// FullSink is a sink with everything that a sink may have.
type FullSink interface {
	datapump.Sink
	datapump.Resyncer
	datapump.DeadLetters
}

// ServerConfig configures a Server.
type ServerConfig struct {
	// Sink returns the sink for the member that sent the handshake, or an error to reject the
	// connection. The error is reported on the member. The sinks returned for different members are
	// called concurrently.
	Sink func(Greeting) (FullSink, error)
	// RequestBytes bounds what one request may have: a batch is decoded when all of it
	// has arrived. Larger ones are refused; default DefaultRequestBytes.
	RequestBytes int
	// Logger gets a line for each member that connects; nil discards them.
	Logger *slog.Logger
}

// Server serves one sink to the pumps of many members.
type Server struct {
	cfg ServerConfig
	mux *wire.Mux

	mu      sync.Mutex
	members map[string]*session // the last of each member, at most maxConns
}

// Serve takes over a listener and serves until Close.
func Serve(l net.Listener, cfg ServerConfig) (*Server, error) {
	if cfg.Sink == nil {
		return nil, errors.New("remote: ServerConfig.Sink is missing")
	}
	if cfg.RequestBytes <= 0 {
		cfg.RequestBytes = DefaultRequestBytes
	}
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	s := &Server{cfg: cfg, members: map[string]*session{}}
	s.mux = wire.NewMux(l, wire.MuxConfig{MaxConns: maxConns, Log: cfg.Logger})
	s.mux.Handle(wire.PurposeSink, s.serve)
	return s, nil
}

// Close ends all connections and returns when every call of the sink that was under
// way has ended: a transaction is finished, though its answer may not arrive. It may
// be called twice.
func (s *Server) Close() error { return s.mux.Close() }

// serve serves one connection.
func (s *Server) serve(nc net.Conn) {
	x := &session{server: s, nc: nc, ended: make(chan struct{}), resyncs: map[uint64]datapump.Resync{}}
	defer close(x.ended)
	wire.NewServer(wire.ServerConfig{Handle: x.call, Stream: x.stream, MaxConcurrent: maxCalls, IdleTimeout: idleTimeout}).Serve(nc)
	x.abortResyncs()
	s.unregister(x)
}

// register makes x the current session of its member. It closes the previous session and blocks
// until all requests of that session have finished.
func (s *Server) register(ctx context.Context, x *session) error {
	s.mu.Lock()
	x.previous = s.members[x.from.Member]
	s.members[x.from.Member] = x
	s.mu.Unlock()
	if x.previous == nil {
		return nil
	}
	x.previous.nc.Close()
	select {
	case <-x.previous.ended:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// unregister removes a session once its predecessor has ended, so waiting for this session also
// waits for the predecessor.
func (s *Server) unregister(x *session) {
	if x.previous != nil {
		<-x.previous.ended
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if x.from.Member != "" && s.members[x.from.Member] == x {
		delete(s.members, x.from.Member)
	}
}
