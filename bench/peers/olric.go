package main

import (
	"context"
	"io"
	"log"
	"net/netip"
	"time"

	"github.com/olric-data/olric"
	"github.com/olric-data/olric/config"

	"github.com/spacegrid/spacegrid/internal/sys/ports"
)

const aboutOlric = "0.7.0, three members in the measuring process, one synchronous backup"

// olricSettles is the time that members get to agree on who owns what; until then reads miss.
const olricSettles = 2 * time.Second

func startOlric(embedded bool) func(context.Context, *servers) (client, error) {
	return func(ctx context.Context, _ *servers) (c client, err error) {
		const n = 3
		addrs, err := ports.Free(ctx, 2*n)
		if err != nil {
			return c, err
		}
		var members [n]*olric.Olric
		for i := range members {
			if members[i], err = olricMember(ctx, addrs[i], addrs[n+i], addrs[n:n+i]); err != nil {
				return c, err
			}
		}
		time.Sleep(olricSettles)
		var cluster olric.Client = members[0].NewEmbeddedClient()
		if !embedded {
			if cluster, err = olric.NewClusterClient(addrs[:n]); err != nil {
				return c, err
			}
		}
		m, err := cluster.NewDMap("bench")
		c.put = func(ctx context.Context, key string, value []byte) error { return m.Put(ctx, key, value) }
		c.get = func(ctx context.Context, key string) error {
			_, err := m.Get(ctx, key)
			return err
		}
		return c, err
	}
}

// olricMember returns a member that serves until the process ends.
func olricMember(ctx context.Context, addr, gossip string, others []string) (*olric.Olric, error) {
	const host = "127.0.0.1"
	port := func(addr string) int { return int(netip.MustParseAddrPort(addr).Port()) }
	started := make(chan error, 2)
	c := config.New("local")
	c.BindAddr, c.BindPort, c.Peers = host, port(addr), others
	c.MemberlistConfig.BindAddr, c.MemberlistConfig.BindPort = host, port(gossip)
	c.MemberlistConfig.AdvertiseAddr, c.MemberlistConfig.AdvertisePort = host, port(gossip)
	c.ReplicaCount, c.ReplicationMode = 2, config.SyncReplicationMode
	c.RoutingTablePushInterval = olricSettles / 2
	c.Logger, c.LogOutput = log.New(io.Discard, "", 0), io.Discard
	c.Started = func() { started <- nil }
	db, err := olric.New(c)
	if err != nil {
		return nil, err
	}
	go func() { started <- db.Start() }()
	select {
	case err = <-started:
	case <-ctx.Done():
		err = ctx.Err()
	}
	return db, err
}
