package assembly

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"
	"time"

	"github.com/spacegrid/spacegrid/datapump"
	"github.com/spacegrid/spacegrid/datapump/remote"
	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/connect/connector"
)

// A hosted sink (SinkKind.Hosted) is opened on one member, as a connector. That member serves it with
// datapump/remote, and the pump of every member, including its own, is a client.

// checkTimeout limits SinkKind.Check.
const checkTimeout = 5 * time.Second

func connectorName(sink string) string { return "sink/" + sink }

// warner is a hosted sink that reports conditions which do not stop it.
type warner interface {
	Warnings() []string
}

// CheckSink refuses a definition that cannot work, before the control group sees it.
func (s *sinks) CheckSink(ctx context.Context, def cluster.Sink) error {
	kind, node := s.kinds[def.Kind], s.node.Load()
	switch {
	case !kind.Hosted && kind.Check == nil:
		return nil
	case node == nil:
		return errors.New("the member is starting; nothing is changed (try again)")
	case kind.Hosted && node.Router().State().Level < space.LevelOrigins:
		return fmt.Errorf("sinks of kind %s need level %d; nothing is changed (finish the upgrade first: spacegrid upgrade finish)", def.Kind, space.LevelOrigins)
	case kind.Check == nil:
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	if err := kind.Check(ctx, s.settings(node, def)); err != nil {
		return fmt.Errorf("sink %s is refused, and nothing is changed: %w", def.Name, err)
	}
	return nil
}

// notSystemSpace is datapump.Config.Wants for a hosted sink of all spaces. The grid's own spaces hold
// such things as the answers to every user's calls, which are not for a broker's consumers.
func (s *sinks) notSystemSpace(id space.ID) (bool, error) {
	name, err := s.knownSpace(id)
	if errors.Is(err, datapump.ErrDroppedSpace) {
		return true, nil // its last changes are still due
	}
	return err == nil && !strings.HasPrefix(name, "spacegrid."), err
}

// connectors lists the hosted sinks that this member's program can run.
func (s *sinks) connectors() (all []connector.Connector) {
	node := s.node.Load()
	for _, def := range node.Router().State().Sinks {
		if s.kinds[def.Kind].Hosted {
			all = append(all, connector.Connector{
				Name: connectorName(def.Name), Revision: strconv.Itoa(int(def.ID)) + " " + def.Config,
				Run: func(ctx context.Context, term uint64) error { return s.host(ctx, node, def, term) },
			})
		}
	}
	return all
}

// host serves a sink to the pumps until ctx ends or the sink finds a higher term.
func (s *sinks) host(ctx context.Context, node *cluster.Node, def cluster.Sink, term uint64) error {
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	listener := node.Connectors().Listen(connectorName(def.Name))
	settings := s.settings(node, def)
	settings.Term, settings.Refence = term, listener.Disconnect
	settings.Superseded = func(higher uint64) { stop(&connector.SupersededError{Term: higher}) }
	sink := &openSink{elements: s.kinds[def.Kind].Elements, open: func(opening context.Context) (datapump.Sink, error) {
		if ctx.Err() != nil {
			return nil, datapump.ErrClosed
		}
		return s.kinds[def.Kind].Open(opening, settings)
	}}
	server, err := remote.Serve(listener, remote.ServerConfig{Sink: func(from remote.Greeting) (remote.FullSink, error) {
		if from.Sink != strconv.Itoa(int(def.ID)) {
			return nil, errors.New("the sink has been removed and added again") // possibly with other spaces
		}
		return sink, nil
	}})
	if err != nil {
		return errors.Join(err, listener.Close())
	}
	defer node.Connectors().Handle(connectorName(def.Name), func(ctx context.Context, _ []byte) ([]byte, error) {
		if v, ok := sink.opened().(watermarkVerifier); ok {
			return nil, v.VerifyWatermarks(ctx, nil)
		}
		return nil, nil
	})()
	// A host that leads no partition needs an idle pump, so that its status has the sink's warnings.
	define := func() {
		state := node.Router().State()
		s.Define(state.Version, state.Sinks)
	}
	define()
	defer define()
	s.hosted.Store(def.ID, sink)
	<-ctx.Done()
	s.hosted.Delete(def.ID)
	// Closing the sink first cancels the calls that the server would wait for.
	return errors.Join(context.Cause(ctx), listener.Close(), sink.close(), server.Close())
}

// describeHost adds a hosted sink's host to its status, and on that member its warnings.
func (s *sinks) describeHost(def cluster.Sink, status *SinkStatus) {
	if node := s.node.Load(); node != nil && s.kinds[def.Kind].Hosted {
		a, _ := node.Connectors().Lookup(connectorName(def.Name))
		status.Host, status.HostTerm = a.Member, a.Term
	}
	if sink, ok := s.hosted.Load(def.ID); ok {
		if w, ok := sink.(*openSink).opened().(warner); ok {
			status.Warnings = append(status.Warnings, w.Warnings()...)
		}
	}
}

// hostClient is a pump's connection to the host of a sink. It words the errors of package remote,
// which speak of a writer process, for a host.
type hostClient struct {
	*remote.Sink

	host *connector.Host
	name string // of the connector
}

func openHostClient(node *cluster.Node, def cluster.Sink, refence func()) (*hostClient, error) {
	c := &hostClient{host: node.Connectors(), name: connectorName(def.Name)}
	var err error
	c.Sink, err = remote.Open(remote.Config{
		Addr: "the host of " + def.Name, OnLost: refence,
		Dial:     func(ctx context.Context, _ string) (net.Conn, error) { return c.host.Dial(ctx, c.name) },
		Greeting: remote.Greeting{Member: string(node.Name()), Sink: strconv.Itoa(int(def.ID))},
	})
	return c, err
}

func (c *hostClient) explain(err error) error {
	_, away := errors.AsType[*remote.AwayError](err)
	_, lost := errors.AsType[*remote.LostError](err)
	if !away && !lost {
		return err
	}
	a, ok := c.host.Lookup(c.name)
	switch {
	case !ok:
		return fmt.Errorf("grid: no member hosts the sink at the moment (that takes a quorum of the members, and level %d)", space.LevelOrigins)
	case lost:
		return fmt.Errorf("grid: the connection to the sink's host, member %s, ended during a request; the host will be asked how far it came", a.Member)
	}
	return fmt.Errorf("grid: the sink's host, member %s, does not answer (another member takes over if it stays away)", a.Member)
}

// Fence implements datapump.Sink.
func (c *hostClient) Fence(ctx context.Context, f datapump.Fence) (datapump.Standing, error) {
	standing, err := c.Sink.Fence(ctx, f)
	return standing, c.explain(err)
}

// Apply implements datapump.Sink.
func (c *hostClient) Apply(ctx context.Context, b *datapump.Batch) error {
	return c.explain(c.Sink.Apply(ctx, b))
}

// VerifyWatermarks has the host check that its broker still has what it had.
func (c *hostClient) VerifyWatermarks(ctx context.Context, marks []datapump.Watermark) error {
	if _, err := c.host.Call(ctx, c.name, nil); err != nil {
		return err
	}
	return c.Sink.VerifyWatermarks(ctx, marks)
}

// List implements datapump.DeadLetters.
func (c *hostClient) List(ctx context.Context, after datapump.LetterID, limit int) ([]datapump.Letter, error) {
	letters, err := c.Sink.List(ctx, after, limit)
	return letters, c.explain(err)
}

// Replay implements datapump.DeadLetters.
func (c *hostClient) Replay(ctx context.Context, id datapump.LetterID) error {
	return c.explain(c.Sink.Replay(ctx, id))
}

// Drop implements datapump.DeadLetters.
func (c *hostClient) Drop(ctx context.Context, id datapump.LetterID) error {
	return c.explain(c.Sink.Drop(ctx, id))
}
