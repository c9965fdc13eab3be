package bench

import (
	"context"
	"fmt"
	"io"

	"github.com/spacegrid/spacegrid/internal/sys/ports"
)

// appPeer is the HTTP server of an application on PostgreSQL alone.
type appPeer struct {
	*appCell
	db     *appDatabase
	server *saleProcess
}

func (p *appPeer) start(ctx context.Context) ([]string, error) {
	addrs, err := ports.Free(ctx, 1)
	if err != nil {
		return nil, err
	}
	started, err := startProcessWith(roleServer, p.cfg.Program, serverEnv(p.cfg.Procs), func(string) []string {
		return []string{
			"bench", "app-peer", p.workload.Name, "--app", addrs[0], "--postgres", p.db.dsn,
			fmt.Sprint("--pool=", p.cfg.Pool), fmt.Sprint("--functions=", p.side.functions),
		}
	})
	if err != nil {
		return nil, err
	}
	p.server = &saleProcess{process: started, role: roleServer, http: addrs[0]}
	return addrs, started.await(ctx, func(ctx context.Context) error { return p.server.get(ctx, "/readyz", io.Discard) })
}

func (p *appPeer) drain(ctx context.Context) error {
	return awaitEmpty(ctx, p.workload.PeerQueues, func(table string) (waiting bool, err error) {
		if err := checkRunning(p.server); err != nil {
			return false, err
		}
		err = p.db.conn.QueryRow(ctx, "SELECT EXISTS (TABLE "+table+")").Scan(&waiting)
		return waiting, err
	})
}

// catchUp waits until the standbys have replayed the log.
func (p *appPeer) catchUp(ctx context.Context) error {
	if len(p.db.standbys) == 0 {
		return nil
	}
	return p.db.awaitStandbys(ctx)
}

func (p *appPeer) roles(context.Context) ([]sampledProcess, error) {
	return []sampledProcess{{name: p.server.Name(), role: p.server.role, pid: p.server.pid()}}, nil
}

func (p *appPeer) close() error {
	if p.server == nil {
		return nil
	}
	return p.server.discard()
}
