package bench

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/spacegrid/spacegrid/writer/postgres/pgtest"
)

// peerServers is the number of servers of each peer.
const peerServers = 3

// peers returns the cells of the chosen peers. One that is not installed gets a note in the report, and no runs.
func (c ScaleConfig) peers(ctx context.Context, report *Report) (cells []*scaleCell) {
	name := fmt.Sprintf("servers-%d", peerServers)
	if slices.Contains(c.Peers, peerPostgres) {
		l := c.Load
		l.Clients = min(l.Clients, pgbenchConnections)
		cells = append(cells, &scaleCell{
			name: name, target: "postgres " + viaQuorum, members: peerServers, load: l,
			measure: func(ctx context.Context, l Load, _ int) (*scaleRun, error) {
				return measureQuorum(ctx, report, c.Items, l.withDefaults())
			},
		})
	}
	if slices.Contains(c.Peers, peerTarantool) {
		version, err := tarantoolVersion(ctx)
		if err != nil {
			report.notef("scale: Tarantool is left out (on Debian: apt-get install tarantool): %v", err)
			return cells
		}
		report.notef("scale: Tarantool is a primary and two replicas that sync their logs; the callers are fibers of its own client, on one connection")
		report.notef("scale: Tarantool's replication is asynchronous, which favours it, because the synchronous mode of 2.6 stalls under this load")
		cells = append(cells, &scaleCell{
			name: name, target: peerTarantool + " " + version, members: peerServers, load: c.Load,
			measure: func(ctx context.Context, l Load, _ int) (*scaleRun, error) {
				return measureTarantool(ctx, c.Items, l.withDefaults())
			},
		})
	}
	return cells
}

// measureQuorum makes one run on new PostgreSQL servers, or none if PostgreSQL is not installed.
func measureQuorum(ctx context.Context, report *Report, items int, l Load) (_ *scaleRun, err error) {
	d, err := startQuorumDatabase(ctx, report, 0)
	if d == nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, d.close()) }()
	report.notef("scale: the processor time of a PostgreSQL server is that of all its processes, so its capacity is that of one core")
	if err := d.stock(ctx, saleKeys{saleShape: saleShape{catalog: items, cart: 1}}); err != nil {
		return nil, fmt.Errorf("bench: write the stock: %w", err)
	}
	if err := d.servers.awaitStandbys(ctx); err != nil {
		return nil, err
	}
	var servers []sampledProcess
	for i, server := range append([]*pgtest.Server{d.servers.primary}, d.servers.standbys...) {
		pid, err := postmaster(ctx, server)
		if err != nil {
			return nil, fmt.Errorf("bench: find the processes of PostgreSQL: %w", err)
		}
		servers = append(servers, sampledProcess{name: peerServerName(i), role: roleMember, pid: pid, children: true})
	}
	run, sold, err := measureLogged(servers, l, func(started func(int)) (pgbenchLog, error) {
		return d.servers.runPgbench(ctx, d.script, l, started)
	})
	if err != nil {
		return nil, err
	}
	return run, verifySales(ctx, d, sold, 0)
}

// postmaster returns the id of the parent of a server's processes. It fails if the system does not list those.
func postmaster(ctx context.Context, server *pgtest.Server) (pid int, err error) {
	conn, err := server.Connect(ctx, "postgres")
	if err != nil {
		return 0, err
	}
	err = conn.QueryRow(ctx, `SELECT split_part(pg_read_file('postmaster.pid'), E'\n', 1)::int`).Scan(&pid)
	if err == nil {
		_, err = os.Stat(childrenFile(pid))
	}
	return pid, errors.Join(err, conn.Close(context.WithoutCancel(ctx)))
}

func peerServerName(i int) string {
	if i == 0 {
		return "primary"
	}
	return fmt.Sprintf("replica-%d", i)
}

// measureLogged makes a run of what a peer's own load generator logs. generate calls started once, with the id of
// the generator's process. sold counts all sales, including those outside the measured interval.
func measureLogged(servers []sampledProcess, l Load, generate func(started func(pid int)) (pgbenchLog, error)) (run *scaleRun, sold int64, err error) {
	var sampler *cpuSampler
	log, err := generate(func(pid int) {
		sampler = startSampler(append(slices.Clone(servers), sampledProcess{name: roleCaller, role: roleCaller, pid: pid}), nil)
	})
	if sampler != nil {
		sampler.stop()
	}
	if err != nil {
		return nil, 0, err
	}
	from, to, err := log.interval(l)
	if err != nil {
		return nil, 0, err
	}
	run = &scaleRun{}
	if run.result, err = log.result(l); err != nil {
		return nil, 0, err
	}
	first, last := sampler.enclosing(from, to)
	run.processes, err = sampler.costs(first, last, log.completed(first.at, last.at))
	return run, int64(len(log)), err
}
