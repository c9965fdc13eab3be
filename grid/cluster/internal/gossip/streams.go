package gossip

import (
	"net"

	"github.com/spacegrid/spacegrid/internal/sys/fdlimit"
)

// StreamCh returns the incoming connections, after limitStreams has seen them.
func (t *boundTransport) StreamCh() <-chan net.Conn { return t.streams }

// limitStreams passes incoming connections on until accepting ends. The library keeps an idle
// one until its timeout and has no limit on their number, so of those that hold reserved
// descriptors only the newest stay open. An exchange takes milliseconds, so slots are not
// released: evicting a connection that has ended does nothing.
func (t *boundTransport) limitStreams(acceptingEnded <-chan struct{}) {
	quota := fdlimit.NewQuota(fdlimit.Gossip.Size())
	for {
		select {
		case <-acceptingEnded:
			return
		case nc := <-t.NetTransport.StreamCh():
			if fdlimit.Reserved(nc) {
				quota.Acquire(func() { nc.Close() })
			}
			select {
			case t.streams <- nc:
			case <-t.stop.Done():
				nc.Close()
			}
		}
	}
}
