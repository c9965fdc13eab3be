package resp

import "sync/atomic"

// Stats holds a server's statistics. Open and BufferBytes are gauges. The other fields count from
// the server's creation.
type Stats struct {
	Open           int64 // open connections
	BufferBytes    int64 // held by open connections for reading and writing
	Accepted       int64 // connections accepted
	Refused        int64 // connections beyond MaxConns or MaxConnsPerAddr
	Commands       int64 // commands answered
	Batches        int64 // calls of Handler.Serve
	BytesIn        int64
	BytesOut       int64
	ProtocolErrors int64 // connections closed for a protocol error
	AuthTimeouts   int64 // connections closed for not authenticating in time
	StallTimeouts  int64 // connections closed for stalling within a command
	SlowReaders    int64 // connections closed for not reading their replies or pushes
	Panics         int64 // connections closed by a panic
	AcceptErrors   int64 // failed accepts that were retried
}

type serverCounters struct {
	bufferBytes, open, accepted, refused atomic.Int64
	commands, batches, bytesIn, bytesOut atomic.Int64
	protocolErrors, authTimeouts         atomic.Int64
	stallTimeouts, slowReaders, panics   atomic.Int64
	acceptErrors                         atomic.Int64
}

// Stats returns the current statistics. Each field is exact, but they are not read atomically
// together.
func (s *Server) Stats() Stats {
	c := &s.stats
	return Stats{
		Open:           c.open.Load(),
		BufferBytes:    c.bufferBytes.Load(),
		Accepted:       c.accepted.Load(),
		Refused:        c.refused.Load(),
		Commands:       c.commands.Load(),
		Batches:        c.batches.Load(),
		BytesIn:        c.bytesIn.Load(),
		BytesOut:       c.bytesOut.Load(),
		ProtocolErrors: c.protocolErrors.Load(),
		AuthTimeouts:   c.authTimeouts.Load(),
		StallTimeouts:  c.stallTimeouts.Load(),
		SlowReaders:    c.slowReaders.Load(),
		Panics:         c.panics.Load(),
		AcceptErrors:   c.acceptErrors.Load(),
	}
}
