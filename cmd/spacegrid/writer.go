package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/datapump/remote"
	"github.com/spacegrid/spacegrid/internal/disk/folder"
	"github.com/spacegrid/spacegrid/internal/disk/store"
	"github.com/spacegrid/spacegrid/internal/server/serve"
	"github.com/spacegrid/spacegrid/internal/server/sinkkinds"
	"github.com/spacegrid/spacegrid/writer"
)

const (
	// writerStoreDir is where the store lies in a writer's folder, as in a member's.
	writerStoreDir = "store"
)

// writerFlags are those of a writer's process.
type writerFlags struct {
	dir, listen string
	insecure    bool
	logLevel    string
	joining     serve.Joining
	closed      bool
}

func (a *app) writerCommand() *cobra.Command {
	var f writerFlags
	c := &cobra.Command{
		Use:   "writer",
		Short: "Run a separate process that stores the changes of a sink in its own directory",
		Long: `A writer keeps a grid's changes in its own store. It can run on any machine, and does
not use the members' disk or memory. It receives changes as a sink of kind writer, for
all spaces or selected ones; a grid may have several writers. After an outage, a writer
receives the changes it missed, or a snapshot if they are no longer kept.`,
		Example: `  spacegrid writer --dir data/archive
  spacegrid sink add archive --kind writer --config 'address: 127.0.0.1:7390' --space orders`,
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) (err error) {
			if f.closed, err = f.joining.Secured(f.dir, f.insecure); err != nil {
				return asUsage(err)
			}
			if err := serve.CheckExposure(f.listen, f.insecure || f.closed, "start it with a token from spacegrid join-token --for writer"); err != nil {
				return asUsage(err)
			}
			return a.runWriter(c.Context(), &f)
		},
	}
	p := c.Flags()
	p.StringVar(&f.dir, "dir", "", "data directory")
	p.StringVar(&f.listen, "listen", sinkkinds.DefaultWriter, "address that members connect to")
	f.joining.Register(p)
	p.BoolVar(&f.insecure, "insecure", false, "listen beyond loopback without TLS, for an open grid")
	p.StringVar(&f.logLevel, "log-level", "info", "debug, info, warn or error")
	_ = c.MarkFlagRequired("dir") // fails for unknown flags only
	return c
}

// runWriter runs a writer until ctx ends. What it does then is finished first.
func (a *app) runWriter(ctx context.Context, f *writerFlags) (err error) {
	serve.OutliveReaders()
	log, err := serve.Logger(a.Err, f.logLevel)
	if err != nil {
		return asUsage(err)
	}
	if err := checkWriterFolder(f.dir); err != nil {
		return err
	}
	if err := folder.MakePrivate(nil, f.dir); err != nil {
		return fmt.Errorf("data directory: %w", err)
	}
	s, err := store.OpenAnew(store.Config{Dir: filepath.Join(f.dir, writerStoreDir), Logger: log, OnFatal: func(err error) {
		a.Notef("error: %v", err)
		a.Notef("  free or replace the disk and start the writer again: the members still have the changes that it is missing")
		os.Exit(cli.ExitError)
	}})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.Close()) }()
	l, err := serve.Listen(f.listen, "writer", "--listen")
	if err != nil {
		return err
	}
	port, stop, err := f.closePort(ctx, l, log)
	if err != nil {
		return errors.Join(err, l.Close())
	}
	defer stop()
	owner := &writerOwner{store: s}
	server, err := remote.Serve(port, remote.ServerConfig{Logger: log, Sink: func(g remote.Greeting) (remote.FullSink, error) {
		return writer.NewShared(s, log, g.Content), owner.admit(g)
	}})
	if err != nil {
		return errors.Join(err, l.Close())
	}
	a.Notef("writer  members %s  directory %s", l.Addr(), f.dir)
	<-ctx.Done()
	a.Notef("stopping")
	return server.Close()
}
