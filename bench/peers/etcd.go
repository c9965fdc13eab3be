package main

import (
	"context"

	etcd "go.etcd.io/etcd/client/v3"

	"github.com/spacegrid/spacegrid/internal/sys/ports"
)

func startEtcd(ctx context.Context, s *servers) (c client, err error) {
	addrs, err := ports.Free(ctx, 2)
	if err != nil {
		return c, err
	}
	clients, peer := "http://"+addrs[0], "http://"+addrs[1]
	err = s.start("--listen-client-urls", clients, "--advertise-client-urls", clients, "--log-level", "error",
		"--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer, "--initial-cluster", "default="+peer)
	if err != nil {
		return c, err
	}
	kv, err := etcd.NewFromURL(clients)
	c.put = func(ctx context.Context, key string, value []byte) error {
		_, err := kv.Put(ctx, key, string(value))
		return err
	}
	c.get = func(ctx context.Context, key string) error {
		_, err := kv.Get(ctx, key)
		return err
	}
	return c, err
}
