package bench

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"time"

	"github.com/spacegrid/spacegrid/internal/proof/delay"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
	"github.com/spacegrid/spacegrid/writer/postgres/pgtest"
)

const (
	// pgbenchConnections is the default limit on pgbench's connections, each of which is a server process.
	pgbenchConnections = 256
	// pgbenchConnectTime is allowed for each connection, because pgbench counts connecting in its duration.
	pgbenchConnectTime = 10 * time.Millisecond
	// pgbenchPatience is how long pgbench may run beyond its duration.
	pgbenchPatience = time.Minute
	// spareConnections are for setting up and checking.
	spareConnections = 50
	// quorumServers is a primary and two standbys, of which one must confirm each commit.
	quorumServers = 3
)

// postgresServers is a PostgreSQL primary with fsync on, alone or with standbys for quorum commit.
type postgresServers struct {
	primary  *pgtest.Server
	standbys []*pgtest.Server
	proxy    *delay.Proxy // between the standbys and the primary; nil without a delay
}

// startPostgres starts 1 or quorumServers servers, with a round trip between them and more settings. It returns
// when all standbys take part in the quorum. The error is pgtest.ErrMissing if PostgreSQL is not installed.
func startPostgres(ctx context.Context, servers, connections int, roundTrip time.Duration, more ...string) (*postgresServers, error) {
	settings := []string{
		"fsync = on", "synchronous_commit = on", "max_wal_size = 4GB", "shared_buffers = 256MB",
		fmt.Sprintf("max_connections = %d", connections+spareConnections),
	}
	if servers > 1 {
		settings = append(settings, "synchronous_standby_names = 'ANY 1 (standby1, standby2)'", "wal_keep_size = 1GB")
	}
	primary, err := pgtest.Start(append(settings, more...)...)
	if err != nil {
		return nil, err
	}
	p := &postgresServers{primary: primary}
	if servers > 1 {
		if err := p.startStandbys(ctx, roundTrip); err != nil {
			return nil, errors.Join(fmt.Errorf("bench: start PostgreSQL's standbys: %w", err), p.close())
		}
	}
	return p, nil
}

func (p *postgresServers) startStandbys(ctx context.Context, roundTrip time.Duration) (err error) {
	addr := p.primary.Address()
	if roundTrip > 0 {
		if p.proxy, err = delay.NewProxy(ctx, addr, roundTrip); err != nil {
			return err
		}
		addr = p.proxy.Addr()
	}
	for i := 1; i < quorumServers; i++ {
		standby, err := p.primary.StartStandby(ctx, "standby"+strconv.Itoa(i), addr)
		if err != nil {
			return err
		}
		p.standbys = append(p.standbys, standby)
	}
	return p.awaitStandbys(ctx)
}

// awaitStandbys waits until every standby is in the quorum and has replayed the primary's log.
func (p *postgresServers) awaitStandbys(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, preloadTimeout)
	defer cancel()
	var end string
	if err := p.query(ctx, "SELECT pg_current_wal_flush_lsn()::text", &end); err != nil {
		return err
	}
	for ; ; backoff.Pause(ctx, settlePause) {
		var ready int
		err := p.query(ctx, "SELECT count(*) FROM pg_stat_replication WHERE sync_state = 'quorum' AND replay_lsn >= '"+end+"'", &ready)
		if err != nil {
			return fmt.Errorf("wait for the standbys: %w", err)
		}
		if ready == len(p.standbys) {
			return nil
		}
	}
}

// exec runs statements on the primary, each in its own transaction.
func (p *postgresServers) exec(ctx context.Context, statements ...string) error {
	peer := pgPeer{server: p.primary}
	for _, statement := range statements {
		if err := peer.exec(ctx, statement); err != nil {
			return err
		}
	}
	return nil
}

// query reads one row from the primary.
func (p *postgresServers) query(ctx context.Context, statement string, into ...any) error {
	conn, err := p.primary.Connect(ctx, "postgres")
	if err != nil {
		return err
	}
	return errors.Join(conn.QueryRow(ctx, statement).Scan(into...), conn.Close(context.WithoutCancel(ctx)))
}

// pgbench runs a script with l.Clients connections over loopback, as prepared statements. In the script,
// the variable n starts at 0 on each connection. committed counts all transactions, including those
// outside the measured interval. Any failed transaction is an error.
func (p *postgresServers) pgbench(ctx context.Context, script string, l Load) (r Result, committed int64, err error) {
	l = l.withDefaults()
	log, err := p.runPgbench(ctx, script, l, func(int) {})
	if err != nil {
		return r, 0, err
	}
	r, err = log.result(l)
	return r, int64(len(log)), err
}

// runPgbench is pgbench for a Load with its defaults. It tells started the id of pgbench's process, and returns its log.
func (p *postgresServers) runPgbench(ctx context.Context, script string, l Load, started func(pid int)) (_ pgbenchLog, err error) {
	if err := l.validate(); err != nil {
		return nil, err
	}
	host, port, err := net.SplitHostPort(p.primary.Address())
	if err != nil {
		return nil, err
	}
	dir, err := os.MkdirTemp("", "spacegrid-bench-pgbench-")
	if err != nil {
		return nil, fmt.Errorf("bench: a folder for pgbench: %w", err)
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	total := l.Warmup + l.Duration + time.Duration(l.Clients)*pgbenchConnectTime
	ctx, cancel := context.WithTimeout(ctx, total+pgbenchPatience)
	defer cancel()
	//nolint:gosec // a program of PostgreSQL, and arguments of our own
	cmd := exec.CommandContext(ctx, p.primary.Program("pgbench"), "--no-vacuum", "--protocol", "prepared", "--file", "-", "--define", "n=0",
		"--client", strconv.Itoa(l.Clients), "--jobs", strconv.Itoa(min(l.Clients, runtime.GOMAXPROCS(0))),
		"--time", strconv.Itoa(int(math.Ceil(total.Seconds()))), "--random-seed", strconv.FormatUint(l.Seed, 10),
		"--log", "--log-prefix", filepath.Join(dir, "log"),
		fmt.Sprintf("host=%s hostaddr=%[1]s port=%s user=postgres dbname=postgres sslmode=disable", host, port))
	cmd.Stdin = bytes.NewBufferString(script)
	return runLogged(cmd, dir, started)
}

// runLogged runs a load generator that writes logs in the format of pgbench into dir, and reads them.
func runLogged(cmd *exec.Cmd, dir string, started func(pid int)) (pgbenchLog, error) {
	var out bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &out
	name, err := filepath.Base(cmd.Path), cmd.Start()
	if err == nil {
		started(cmd.Process.Pid)
		err = cmd.Wait()
	}
	if err != nil {
		return nil, fmt.Errorf("bench: %s: %w: %s", name, err, &out)
	}
	log, err := readPgbenchLogs(dir)
	if err != nil {
		return nil, fmt.Errorf("bench: read the log of %s: %w", name, err)
	}
	return log, nil
}

// close stops all servers. p may be nil.
func (p *postgresServers) close() (err error) {
	if p == nil {
		return nil
	}
	for _, standby := range p.standbys {
		err = errors.Join(err, standby.Close())
	}
	if p.proxy != nil {
		p.proxy.Close()
	}
	return errors.Join(err, p.primary.Close())
}

// pgbenchLog holds the transactions of one run of pgbench, in any order.
type pgbenchLog []pgbenchTransaction

// pgbenchTransaction has the times of a transaction since the Unix epoch.
type pgbenchTransaction struct{ start, end time.Duration }

// readPgbenchLogs reads the files in dir, one for each of pgbench's threads.
func readPgbenchLogs(dir string) (log pgbenchLog, err error) {
	files, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	for _, file := range files {
		text, err := os.ReadFile(filepath.Join(dir, file.Name()))
		if err == nil {
			err = log.parse(text)
		}
		if err != nil {
			return nil, err
		}
	}
	return log, nil
}

// parse adds lines of the form "client transaction latency_us script end_s end_us". A failed transaction
// has a word for its latency, and so is an error.
func (log *pgbenchLog) parse(text []byte) error {
	lines := bufio.NewScanner(bytes.NewReader(text))
	for lines.Scan() {
		var ignored, latency, seconds, micros int64
		if _, err := fmt.Sscan(lines.Text(), &ignored, &ignored, &latency, &ignored, &seconds, &micros); err != nil {
			return fmt.Errorf("line %q: %w", lines.Text(), err)
		}
		end := time.Duration(seconds)*time.Second + time.Duration(micros)*time.Microsecond
		*log = append(*log, pgbenchTransaction{start: end - time.Duration(latency)*time.Microsecond, end: end})
	}
	return lines.Err()
}

// interval returns the measured interval. The warm-up begins with the first transaction. The interval is
// cut short if pgbench stopped before its end.
func (log pgbenchLog) interval(l Load) (from, to time.Duration, err error) {
	first, last := time.Duration(math.MaxInt64), time.Duration(0)
	for _, t := range log {
		first, last = min(first, t.start), max(last, t.end)
	}
	if last-first <= l.Warmup {
		return 0, 0, errors.New("bench: pgbench ended within the warm-up (give a longer duration)")
	}
	from = first + l.Warmup
	return from, min(from+l.Duration, last), nil
}

// completed counts the transactions that ended from one time on, and before another.
func (log pgbenchLog) completed(from, to time.Duration) (n int64) {
	for _, t := range log {
		if from <= t.end && t.end < to {
			n++
		}
	}
	return n
}

// result counts as Run does under a closed load.
func (log pgbenchLog) result(l Load) (Result, error) {
	from, to, err := log.interval(l)
	if err != nil {
		return Result{}, err
	}
	r, latencies := Result{Seconds: (to - from).Seconds()}, newRecorder()
	for _, t := range log {
		if t.end >= from && t.start < to {
			latencies.record(0, t.end-t.start, 1)
			if t.end < to {
				r.Ops++
			}
		}
	}
	r.PerSecond, r.Latency = float64(r.Ops)/r.Seconds, latencies.latency()
	return r, nil
}
