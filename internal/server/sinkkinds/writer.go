package sinkkinds

import (
	"cmp"
	"context"
	"fmt"
	"net"

	"github.com/spacegrid/spacegrid/datapump"
	"github.com/spacegrid/spacegrid/datapump/filter"
	"github.com/spacegrid/spacegrid/datapump/remote"
	"github.com/spacegrid/spacegrid/grid"
)

// kindWriter is the kind of sinks that are processes of spacegrid writer.
const kindWriter = "writer"

// DefaultWriter is where a writer listens unless it is told otherwise: beside the ports of a member.
const DefaultWriter = "127.0.0.1:7390"

// writerSettings are what a sink of kind writer is defined with, as YAML or JSON:
//
//	address: 10.0.0.9:7390   # where the members reach it
//	filter:                  # what passes, and how
//	  steps:
//	    - drop: [internal.notes]
type writerSettings struct {
	Address string         `yaml:"address"`
	Filter  *filter.Config `yaml:"filter"`
}

// parseWriter reads settings and reports what is wrong with them wherever they are
// used.
func parseWriter(text string) (*writerSettings, *filter.Pipe, error) {
	s := new(writerSettings)
	if err := decodeSettings(text, s); err != nil {
		return nil, nil, err
	}
	if host, port, err := net.SplitHostPort(s.Address); err != nil || host == "" || port == "" {
		return nil, nil, fmt.Errorf("address says where the members reach the writer, such as %s", DefaultWriter)
	}
	pipe, err := pipeOf(s.Filter)
	return s, pipe, err
}

// openWriter returns the members' end of a writer for the sinks of a cluster. A nil dial is plain TCP.
func openWriter(cluster string, dial func(context.Context, string) (net.Conn, error)) func(context.Context, grid.SinkSettings) (datapump.Sink, error) {
	return func(_ context.Context, from grid.SinkSettings) (datapump.Sink, error) {
		s, pipe, err := parseWriter(from.Config)
		if err != nil {
			return nil, fmt.Errorf("the settings of the sink: %w (spacegrid sink alter %s --config)", err, from.Name)
		}
		greeting := remote.Greeting{
			Cluster: cmp.Or(cluster, "spacegrid"), Member: string(from.Member), Sink: from.Name, Partitions: from.Partitions,
		}
		if len(from.Spaces) > 0 || pipe != nil {
			if greeting.Content, err = contentOf(from.Spaces, s.Filter); err != nil {
				return nil, err
			}
		}
		w, err := remote.Open(remote.Config{Addr: s.Address, Dial: dial, OnLost: from.Refence, Greeting: greeting})
		if err != nil {
			return nil, err
		}
		return behind(pipe, w, from), nil
	}
}
