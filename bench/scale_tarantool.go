package bench

import (
	"bytes"
	"context"
	_ "embed"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/spacegrid/spacegrid/internal/sys/ports"
)

const (
	tarantoolProgram = "tarantool"
	// tarantoolReady is what a server of the script logs when it has its data.
	tarantoolReady = "the sale is ready"
)

// tarantoolScript is the servers, the load generator and the audit.
//
//go:embed scale_tarantool.lua
var tarantoolScript []byte

// tarantoolVersion returns a version such as 2.6.0, or an error if Tarantool cannot be run.
func tarantoolVersion(ctx context.Context) (string, error) {
	out, err := exec.CommandContext(ctx, tarantoolProgram, "--version").Output()
	if err != nil {
		return "", err
	}
	line, _, _ := strings.Cut(string(out), "\n")
	version, _, _ := strings.Cut(strings.TrimPrefix(line, "Tarantool "), "-")
	return version, nil
}

// tarantool is a primary, which comes first, and its replicas.
type tarantool struct {
	dir     string // has the script and the generator's log
	items   int
	addrs   []string
	servers []*process
}

// measureTarantool makes one run on new servers. It verifies the replicas too, which shows that they did their part.
func measureTarantool(ctx context.Context, items int, l Load) (_ *scaleRun, err error) {
	t := &tarantool{items: items}
	defer func() { err = errors.Join(err, t.close()) }()
	if err := t.start(ctx, l.Clients); err != nil {
		return nil, err
	}
	var servers []sampledProcess
	for _, p := range t.servers {
		servers = append(servers, sampledProcess{name: p.Name(), role: roleMember, pid: p.pid()})
	}
	run, sold, err := measureLogged(servers, l, func(started func(int)) (pgbenchLog, error) { return t.sell(ctx, l, started) })
	if err != nil {
		return nil, err
	}
	for i, addr := range t.addrs {
		if err := settle(ctx, i > 0, func() error { return t.verify(ctx, addr, sold) }); err != nil {
			return nil, fmt.Errorf("%s: %w", peerServerName(i), err)
		}
	}
	return run, nil
}

func (t *tarantool) script() string { return filepath.Join(t.dir, "sale.lua") }

// start returns when every server has the stock.
func (t *tarantool) start(ctx context.Context, callers int) (err error) {
	ctx, cancel := context.WithTimeout(ctx, saleStartTimeout)
	defer cancel()
	if t.dir, err = os.MkdirTemp("", "spacegrid-bench-tarantool-"); err == nil {
		err = os.WriteFile(t.script(), tarantoolScript, 0o600)
	}
	if err != nil {
		return fmt.Errorf("bench: write Tarantool's script: %w", err)
	}
	if t.addrs, err = ports.Free(ctx, peerServers); err != nil {
		return err
	}
	for i, addr := range t.addrs {
		p, err := startProcess(peerServerName(i), tarantoolProgram, func(string) []string {
			return []string{t.script(), "serve", addr, t.addrs[0], strconv.Itoa(t.items), strconv.Itoa(initialStock), strconv.Itoa(callers)}
		})
		if err != nil {
			return err
		}
		t.servers = append(t.servers, p)
		err = p.await(ctx, func(context.Context) error {
			if !strings.Contains(p.Logged(), tarantoolReady) {
				return errors.New("it is still starting")
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// sell runs the load generator. It goes on for two samples after the measured time, so that those are of the load.
func (t *tarantool) sell(ctx context.Context, l Load, started func(pid int)) (pgbenchLog, error) {
	logs := filepath.Join(t.dir, "logs")
	if err := os.Mkdir(logs, 0o700); err != nil {
		return nil, fmt.Errorf("bench: a folder for the log of Tarantool's client: %w", err)
	}
	total := l.Warmup + l.Duration + 2*sampleEvery
	ctx, cancel := context.WithTimeout(ctx, total+pgbenchPatience)
	defer cancel()
	return runLogged(t.command(ctx, "sell", t.addrs[0], strconv.Itoa(t.items), strconv.Itoa(l.Clients),
		fmt.Sprint(total.Seconds()), strconv.FormatUint(l.Seed, 10), filepath.Join(logs, "log")), logs, started)
}

// verify checks one server's stock against its orders, and those against the acknowledged sales.
func (t *tarantool) verify(ctx context.Context, addr string, sold int64) error {
	ctx, cancel := context.WithTimeout(ctx, preloadTimeout)
	defer cancel()
	var problem bytes.Buffer
	cmd := t.command(ctx, "audit", addr)
	cmd.Stderr = &problem
	out, err := cmd.Output()
	if err != nil {
		return fmt.Errorf("bench: read Tarantool's stock and orders: %w: %s", err, &problem)
	}
	a, err := parseAudit(string(out), t.items)
	if err != nil {
		return err
	}
	return a.check(sold, 0)
}

// parseAudit reads lines of the forms "stock ITEM REMAINING" and "order ITEM".
func parseAudit(text string, items int) (*salesAudit, error) {
	a := newSalesAudit(items)
	for line := range strings.Lines(text) {
		var err error
		switch words := strings.Fields(line); {
		case len(words) == 2 && words[0] == "order":
			err = a.addOrder(words[1])
		case len(words) == 3 && words[0] == "stock":
			item, itemErr := strconv.ParseInt(words[1], 10, 64)
			left, leftErr := strconv.ParseInt(words[2], 10, 64)
			err = errors.Join(itemErr, leftErr, a.setStock(item, left))
		default:
			err = errors.New("it is neither a stock entry nor an order")
		}
		if err != nil {
			return nil, fmt.Errorf("bench: line %q of the audit: %w", line, err)
		}
	}
	return a, nil
}

func (t *tarantool) command(ctx context.Context, args ...string) *exec.Cmd {
	//nolint:gosec // our own script and arguments
	return exec.CommandContext(ctx, tarantoolProgram, append([]string{t.script()}, args...)...)
}

func (t *tarantool) close() (err error) {
	for _, p := range t.servers {
		err = errors.Join(err, p.discard())
	}
	return errors.Join(err, os.RemoveAll(t.dir))
}
