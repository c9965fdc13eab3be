package bench

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
)

// replicatedRedis is a primary, followed by its asynchronous replicas.
type replicatedRedis []*Redis

// startReplicatedRedis starts servers, and returns when the replicas follow the primary.
func startReplicatedRedis(ctx context.Context, program string, servers int) (all replicatedRedis, err error) {
	defer func() {
		if err != nil {
			all, err = nil, errors.Join(err, all.close())
		}
	}()
	// Without a limit on its output buffer, the primary never drops a replica that lags.
	settings := []string{"--repl-diskless-sync-delay", "0", "--client-output-buffer-limit", "replica 0 0 0"}
	for len(all) < servers {
		r, err := startRedis(ctx, program, "", settings...)
		if err != nil {
			return all, err
		}
		if all = append(all, r); len(all) == 1 {
			host, port, _ := net.SplitHostPort(r.addr) // startRedis has split it before
			settings = append(settings, "--replicaof", host, port)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	return all, all[0].process.await(ctx, all.online)
}

// online fails until the primary reports all replicas as online.
func (all replicatedRedis) online(ctx context.Context) error {
	c, err := dialRESP(ctx, all[0].addr)
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }() // nothing was written
	info, err := c.call(ctx, "INFO", "replication")
	if n := strings.Count(info, "state=online"); err == nil && n < len(all)-1 {
		err = fmt.Errorf("bench: only %d replicas follow the primary", n)
	}
	return err
}

func (all replicatedRedis) pids() (pids []int) {
	for _, r := range all {
		pids = append(pids, r.process.pid())
	}
	return pids
}

func (all replicatedRedis) close() (err error) {
	for _, r := range slices.Backward(all) {
		err = errors.Join(err, r.Close())
	}
	return err
}
