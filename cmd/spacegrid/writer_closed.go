package main

import (
	"context"
	"log/slog"
	"net"
	"sync"

	"github.com/spacegrid/spacegrid/internal/network/access"
	"github.com/spacegrid/spacegrid/internal/network/cert"
	"github.com/spacegrid/spacegrid/internal/network/wire"
)

// closePort lets only the members of a closed grid reach a writer, if it belongs to one. Its
// certificate is kept fresh until stop is called.
func (f *writerFlags) closePort(ctx context.Context, l net.Listener, log *slog.Logger) (_ net.Listener, stop func(), err error) {
	if !f.closed {
		return l, func() {}, nil
	}
	dial, err := wire.TCPDialer("")
	if err != nil {
		return nil, nil, err
	}
	certs, err := cert.Open(ctx, cert.Config{Dir: f.joining.Certs, Token: f.joining.Token, Self: cert.Identity{Role: cert.Writer}, Dial: dial, Logger: log})
	if err != nil {
		return nil, nil, err
	}
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() { certs.Run(ctx) })
	return certs.Listener(l, access.NewGate(access.Config{Audit: log}).Desk()), func() { cancel(); running.Wait() }, nil
}
