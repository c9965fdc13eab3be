package main

import (
	"context"
	"fmt"
	"strings"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/spacegrid/spacegrid/internal/sys/ports"
)

func startNATS(ctx context.Context, s *servers) (c client, err error) {
	const n = 3
	addrs, err := ports.Free(ctx, 2*n)
	if err != nil {
		return c, err
	}
	for i := range n {
		host, port, _ := strings.Cut(addrs[i], ":")
		name := fmt.Sprint("n", i)
		err := s.start("--jetstream", "--store_dir", name, "--name", name, "--addr", host, "--port", port, "--cluster_name", "bench",
			"--cluster", "nats://"+addrs[n+i], "--routes", "nats://"+strings.Join(addrs[n:], ",nats://"))
		if err != nil {
			return c, err
		}
	}
	conn, err := nats.Connect(addrs[0], nats.RetryOnFailedConnect(true))
	if err != nil {
		return c, err
	}
	js, err := jetstream.New(conn)
	if err != nil {
		return c, err
	}
	var kv jetstream.KeyValue
	c.put = func(ctx context.Context, key string, value []byte) error {
		_, err := kv.Put(ctx, key, value)
		return err
	}
	c.get = func(ctx context.Context, key string) error {
		_, err := kv.Get(ctx, key)
		return err
	}
	return c, await(ctx, func(ctx context.Context) (err error) {
		kv, err = js.CreateKeyValue(ctx, jetstream.KeyValueConfig{Bucket: "bench", Replicas: n, Storage: jetstream.MemoryStorage})
		return err
	})
}
