package delay

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/internal/network/tcp"
	"github.com/spacegrid/spacegrid/internal/proof/pacer"
)

const (
	// Max is the longest round trip. It is half of the silence after which a leader counts as lost.
	Max = 200 * time.Millisecond
	// One direction holds up to chunksMax reads of up to chunkBytes. Then its sender blocks.
	chunksMax  = 1024
	chunkBytes = 64 << 10
)

// Check returns an error unless roundTrip is between 0 and Max.
func Check(roundTrip time.Duration) error {
	if roundTrip < 0 || roundTrip > Max {
		return fmt.Errorf("delay: a round trip of %v (give 0 to %v)", roundTrip, Max)
	}
	return nil
}

// Tune returns a value for grid.Config.Tune that delays the member's connections to other members. Clients
// and gossip are not delayed. It returns nil for a round trip of 0.
func Tune(roundTrip time.Duration) func(*cluster.NodeConfig) {
	if roundTrip == 0 {
		return nil
	}
	return func(n *cluster.NodeConfig) {
		n.Network.Dial = func(ctx context.Context, addr string) (net.Conn, error) {
			remote, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
			if err != nil {
				return nil, err
			}
			// The goroutine ends when the member has closed its end and the last bytes have arrived.
			member, local := net.Pipe()
			go join(context.WithoutCancel(ctx), local, tcp.Conn(remote), roundTrip)
			return member, nil
		}
	}
}

// Proxy forwards connections from a loopback port to a server, with a delay.
type Proxy struct {
	listener net.Listener
	cancel   context.CancelFunc
	wg       sync.WaitGroup
}

// NewProxy starts a proxy for the server at addr. It runs until Close.
func NewProxy(ctx context.Context, addr string, roundTrip time.Duration) (*Proxy, error) {
	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", "127.0.0.1:0")
	if err != nil {
		return nil, fmt.Errorf("delay: start a proxy: %w", err)
	}
	p := &Proxy{listener: listener}
	ctx, p.cancel = context.WithCancel(ctx)
	p.wg.Go(func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			p.wg.Go(func() {
				server, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
				if err != nil {
					_ = client.Close() // that is how the client learns of the failure
					return
				}
				join(ctx, tcp.Conn(client), tcp.Conn(server), roundTrip)
			})
		}
	})
	return p, nil
}

// Addr returns the address that the proxy listens on.
func (p *Proxy) Addr() string { return p.listener.Addr().String() }

// Close closes the port and all connections, and waits for them. It is safe to call twice.
func (p *Proxy) Close() {
	_ = p.listener.Close() // it fails only if it is closed already
	p.cancel()
	p.wg.Wait()
}

// join copies in both directions until one of them or ctx ends, and closes both connections.
func join(ctx context.Context, a, b net.Conn, roundTrip time.Duration) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var wg sync.WaitGroup
	for _, ends := range [][2]net.Conn{{a, b}, {b, a}} {
		chunks := make(chan chunk, chunksMax)
		wg.Go(func() { receive(ctx, ends[0], chunks, roundTrip/2) })
		wg.Go(func() {
			defer cancel()
			deliver(ctx, ends[1], chunks)
		})
	}
	<-ctx.Done()
	_ = errors.Join(a.Close(), b.Close()) // nobody is left to tell
	wg.Wait()
}

// chunk is the result of one read, and the time at which it is to be written.
type chunk struct {
	data []byte
	due  time.Time
}

// receive queues what it reads. It closes the queue when the connection ends.
func receive(ctx context.Context, from net.Conn, chunks chan<- chunk, oneWay time.Duration) {
	defer close(chunks)
	buffer := make([]byte, chunkBytes)
	for {
		n, err := from.Read(buffer)
		if n > 0 {
			select {
			case chunks <- chunk{data: bytes.Clone(buffer[:n]), due: time.Now().Add(oneWay)}:
			case <-ctx.Done():
				return
			}
		}
		if err != nil {
			return
		}
	}
}

// deliver writes each chunk when it is due.
func deliver(ctx context.Context, to net.Conn, chunks <-chan chunk) {
	pace, err := pacer.New()
	if err != nil {
		pace = pacer.Runtime{}
	}
	defer pace.Close()
	for c := range chunks {
		if wait := time.Until(c.due); wait > 0 && !pace.Pause(ctx, wait) {
			return
		}
		if _, err := to.Write(c.data); err != nil {
			return
		}
	}
}
