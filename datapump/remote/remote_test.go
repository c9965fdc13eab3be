package remote_test

import (
	"context"
	"errors"
	"net"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"go.uber.org/goleak"

	"github.com/spacegrid/spacegrid/datapump/remote"
	"github.com/spacegrid/spacegrid/datapump/sinktest"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/disk/store"
	"github.com/spacegrid/spacegrid/internal/network/wire"
	"github.com/spacegrid/spacegrid/writer"
	"github.com/spacegrid/spacegrid/writer/writertest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// far is a store with a server before it, on a port of loopback.
type far struct {
	t      testing.TB
	fs     vfs.FS
	store  *store.Store
	server *remote.Server
	addr   string
}

// start opens the store and serves it, at the same address each time.
func (f *far) start(cfg remote.ServerConfig) {
	f.t.Helper()
	var err error
	f.store, err = store.Open(store.Config{
		Dir: "store", FS: f.fs, MemTableBytes: 1 << 20, OnFatal: func(err error) { f.t.Errorf("the disk failed: %v", err) },
	})
	if err != nil {
		f.t.Fatal(err)
	}
	if f.addr == "" {
		f.addr = "127.0.0.1:0"
	}
	l, err := new(net.ListenConfig).Listen(context.Background(), "tcp", f.addr)
	if err != nil {
		f.t.Fatal(err)
	}
	f.addr = l.Addr().String()
	if cfg.Sink == nil {
		cfg.Sink = func(g remote.Greeting) (remote.FullSink, error) {
			return writer.NewShared(f.store, nil, g.Content), nil
		}
	}
	if f.server, err = remote.Serve(l, cfg); err != nil {
		f.t.Fatal(err)
	}
}

func (f *far) stop() {
	f.t.Helper()
	if err := errors.Join(f.server.Close(), f.store.Close()); err != nil {
		f.t.Fatal(err)
	}
}

// serveStore runs a server until the end of the test.
func serveStore(t testing.TB, cfg remote.ServerConfig) *far {
	f := &far{t: t, fs: vfs.NewMem()}
	f.start(cfg)
	t.Cleanup(f.stop)
	return f
}

// connect returns the pump's end for a member.
func (f *far) connect(member string, dial wire.Dialer) *remote.Sink {
	f.t.Helper()
	s, err := remote.Open(remote.Config{
		Addr: f.addr, Dial: dial, Greeting: remote.Greeting{Cluster: "c", Member: member, Sink: "archive", Partitions: 64},
	})
	if err != nil {
		f.t.Fatal(err)
	}
	f.t.Cleanup(func() { s.Close() })
	return s
}

func (f *far) opened(sink sinktest.FullSink) sinktest.Opened {
	return sinktest.Opened{
		Sink: sink,
		Read: func(p space.PartitionID) (sinktest.Content, space.Position) {
			return writertest.Content(f.t, f.store, p)
		},
		Reopen: func() sinktest.Opened {
			f.stop()
			f.start(remote.ServerConfig{})
			return f.opened(sink)
		},
	}
}

// A store behind a network keeps the contract of a sink.
func TestContract(t *testing.T) {
	create := func(t *testing.T) sinktest.Opened {
		f := serveStore(t, remote.ServerConfig{})
		return f.opened(f.connect("m1", nil))
	}
	sinktest.Run(t, create)
	sinktest.RunStructures(t, create)
}
