package remote

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/datapump"
	"github.com/spacegrid/spacegrid/internal/network/wire"
)

const (
	// handshakeTimeout limits dialing and the handshake. The response may have to wait for a
	// transaction that the previous connection left in flight.
	handshakeTimeout = 10 * time.Second
	// pingTimeout is how long the writer may take to answer a ping before the connection is closed;
	// a host that has vanished sends no TCP reset. On a slow link, a ping may be queued behind one
	// piece of a request.
	pingTimeout = 10 * time.Second
	// abortTimeout bounds the polite end of a resync; after it the connection is
	// closed, which ends it too.
	abortTimeout = 5 * time.Second
	// keepBytes is the largest buffer that is kept between requests.
	keepBytes = 2 * datapump.DefaultBatchBytes
)

// Config holds the writer's address and the member's identity.
type Config struct {
	Addr     string
	Greeting Greeting
	// Dial opens connections; nil is TCP.
	Dial wire.Dialer
	// OnLost is called once for each broken connection. The sink may come back with less data than
	// it had, which the pump detects by fencing. It may be nil.
	OnLost func()
}

// Sink is the pump's client for a sink in another process. It connects on first use, and reconnects
// after a connection breaks. A call in flight on a broken connection fails with a *LostError; a
// call that cannot reach a writer fails with an *AwayError. All methods may be called concurrently;
// calls that feed the sink are serialized.
type Sink struct {
	cfg  Config
	life context.Context // ends with Close
	end  context.CancelFunc

	feeding sync.Mutex
	request []byte        // of the call that feeds; guarded by feeding
	version atomic.Uint64 // that the writer speaks
	omits   atomic.Bool   // its sink takes no structures

	// connLock guards conn and dialing. It is a channel so that waiting for it can be cancelled.
	connLock chan struct{}
	conn     *wire.Conn
	lost     func() // calls OnLost for conn, at most once
	watchers sync.WaitGroup
}

var (
	_ datapump.Sink        = (*Sink)(nil)
	_ datapump.Resyncer    = (*Sink)(nil)
	_ datapump.DeadLetters = (*Sink)(nil)
)

// Open returns a sink without connecting to it.
func Open(cfg Config) (*Sink, error) {
	if cfg.Addr == "" || cfg.Greeting.Member == "" {
		return nil, errors.New("remote: Config has no address, or does not say whose pump it is")
	}
	if cfg.Dial == nil {
		var err error
		if cfg.Dial, err = wire.TCPDialer(""); err != nil {
			return nil, err
		}
	}
	s := &Sink{cfg: cfg, connLock: make(chan struct{}, 1)}
	s.life, s.end = context.WithCancel(context.Background())
	return s, nil
}

// Close ends the connection, and with it what is under way. It may be called twice.
func (s *Sink) Close() error {
	s.end()
	s.connLock <- struct{}{}
	defer func() { <-s.connLock }()
	if s.conn != nil {
		_ = s.conn.Close() // the other end sees the end of it, whatever this returns
	}
	s.watchers.Wait()
	return nil
}

// connect returns a connection that has completed the handshake and is not known to be broken.
func (s *Sink) connect(ctx context.Context) (*wire.Conn, error) {
	select {
	case s.connLock <- struct{}{}:
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	defer func() { <-s.connLock }()
	switch {
	case s.life.Err() != nil:
		return nil, ErrClosed
	case s.conn != nil && s.conn.Err() == nil:
		return s.conn, nil
	}
	ctx, cancel := context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()
	defer context.AfterFunc(s.life, cancel)()
	conn, err := wire.Connect(ctx, s.cfg.Dial, s.cfg.Addr, wire.PurposeSink, 0)
	if err != nil {
		return nil, &AwayError{Addr: s.cfg.Addr, Err: err}
	}
	if err := s.handshake(ctx, conn); err != nil {
		_ = conn.Close() // nothing was begun on it
		if refused, ok := errors.AsType[*wire.Error](err); ok {
			return nil, fmt.Errorf("remote: the writer at %s does not take this sink: %w", s.cfg.Addr, fromWire(refused))
		}
		return nil, &AwayError{Addr: s.cfg.Addr, Err: fmt.Errorf("the process at that address is not a writer, or is busy: %w", err)}
	}
	if s.conn != nil {
		_ = s.conn.Close() // broken: this waits for its goroutines
		s.lost()           // before any call succeeds on the new connection
	}
	lost := sync.OnceFunc(func() {
		if s.life.Err() == nil && s.cfg.OnLost != nil {
			s.cfg.OnLost()
		}
	})
	s.conn, s.lost = conn, lost
	s.watchers.Go(func() {
		if conn.Watch(s.life, pingTimeout) != nil {
			lost()
		}
	})
	return conn, nil
}

// handshake sends the Greeting, in the newest protocol version that the writer accepts.
func (s *Sink) handshake(ctx context.Context, conn *wire.Conn) error {
	for v := uint64(version); ; v-- {
		_, err := conn.Call(ctx, callHandshake, encodeGreeting(v, &s.cfg.Greeting))
		if _, refused := errors.AsType[*wire.Error](err); !refused || v == oldestVersion {
			s.version.Store(v)
			return err
		}
	}
}

func (s *Sink) legacy() bool { return s.version.Load() == oldestVersion }

// roundTrip sends a request over a connection and returns the answer.
func (s *Sink) roundTrip(ctx context.Context, conn *wire.Conn, kind uint8, body []byte) ([]byte, error) {
	reply, err := conn.Call(ctx, kind, body)
	return reply, s.classifyError(err)
}

// classifyError returns the writer's error if it sent one, and otherwise a *LostError.
func (s *Sink) classifyError(err error) error {
	if err == nil {
		return nil
	}
	if said, ok := errors.AsType[*wire.Error](err); ok {
		return fromWire(said)
	}
	return &LostError{Addr: s.cfg.Addr, Err: err}
}

// feed sends a request that feeds the sink, one at a time, over conn or, if conn is nil, over the
// current connection. If no response arrives, it closes the connection. The next handshake
// completes only after this connection's requests have finished, so none of them can take effect
// after a fence.
func (s *Sink) feed(ctx context.Context, conn *wire.Conn, kind uint8, body wire.Body) ([]byte, *wire.Conn, error) {
	s.feeding.Lock()
	defer s.feeding.Unlock()
	if conn == nil {
		var err error
		if conn, err = s.connect(ctx); err != nil {
			return nil, nil, err
		}
	}
	s.request = body(s.request[:0])
	var reply []byte
	var err error
	rest := s.request
	for len(rest) > pieceBytes && err == nil {
		_, err = s.roundTrip(ctx, conn, callPiece, rest[:pieceBytes])
		rest = rest[pieceBytes:]
	}
	if err == nil {
		reply, err = s.roundTrip(ctx, conn, kind, rest)
	}
	if cap(s.request) > keepBytes {
		s.request = nil
	}
	if _, lost := errors.AsType[*LostError](err); lost {
		_ = conn.Close() // it may be broken already
	}
	return reply, conn, err
}

// Fence implements datapump.Sink.
func (s *Sink) Fence(ctx context.Context, f datapump.Fence) (datapump.Standing, error) {
	reply, _, err := s.feed(ctx, nil, callFence, func(dst []byte) []byte { return appendFence(dst, &f) })
	if err != nil {
		return datapump.Standing{}, err
	}
	omits := false
	if n := len(reply) - 1; n >= 0 && s.version.Load() >= elementsVersion {
		reply, omits = reply[:n], reply[n] == 0
	}
	s.omits.Store(omits)
	return parseStanding(reply)
}

// VerifyWatermarks makes a round trip to the writer, and blocks until that is done or ctx
// ends. A writer keeps its watermarks for as long as a connection lasts. So either they hold,
// or this fails, or Config.OnLost has been called when it returns.
func (s *Sink) VerifyWatermarks(ctx context.Context, _ []datapump.Watermark) error {
	conn, err := s.connect(ctx)
	if err != nil {
		return err
	}
	return s.classifyError(conn.Ping(ctx))
}

// Apply implements datapump.Sink.
func (s *Sink) Apply(ctx context.Context, b *datapump.Batch) error {
	if err := s.checkBatch(ctx, b); err != nil {
		return err
	}
	reply, _, err := s.feed(ctx, nil, callApply, func(dst []byte) []byte {
		if s.legacy() {
			return appendBatch(dst, legacyBatch(b))
		}
		return appendBatch(dst, b)
	})
	if err != nil {
		return err
	}
	return parsePartly(reply)
}
