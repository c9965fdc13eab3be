package bench

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"
)

// coldStartNote is the file that says what a folder of the measurement holds.
const coldStartNote = "spacegrid-bench.json"

// ErrOtherData is returned when a folder holds what was made for another measurement.
var ErrOtherData = errors.New("bench: the folder holds other entries (give another folder, or the numbers that it was made with)")

// keep returns a folder with what make puts into it, which is done only if it is
// missing. It gets its name when it is whole.
func (c *ColdStartConfig) keep(p plan, name string, fill func(dir string) error) (string, error) {
	dir := filepath.Join(c.Dir, name)
	want, err := json.Marshal(c.Workload)
	if err != nil {
		return "", err
	}
	found, err := os.ReadFile(filepath.Join(dir, coldStartNote))
	switch {
	case err == nil && bytes.Equal(found, want):
		return dir, nil
	case err == nil:
		return "", fmt.Errorf("%w: %s has %s", ErrOtherData, dir, found)
	case !errors.Is(err, os.ErrNotExist):
		return "", fmt.Errorf("bench: %w", err)
	}
	p.sayf("write %s entries into %s", grouped(float64(c.Workload.Keys)), dir)
	unfinished := dir + ".unfinished"
	err = os.RemoveAll(unfinished)
	if err == nil {
		err = os.MkdirAll(unfinished, 0o755)
	}
	if err == nil {
		err = fill(unfinished)
	}
	if err == nil {
		err = os.WriteFile(filepath.Join(unfinished, coldStartNote), want, 0o600)
	}
	if err == nil {
		err = os.Rename(unfinished, dir)
	}
	if err != nil {
		return "", errors.Join(fmt.Errorf("bench: make %s: %w", name, err), os.RemoveAll(unfinished))
	}
	return dir, nil
}

// memberDir is the data directory of a member, from 0, and storeOf that of its store.
func memberDir(dir string, i int) string { return filepath.Join(dir, fmt.Sprintf("member-%d", i+1)) }
func storeOf(dir string, i int) string   { return filepath.Join(memberDir(dir, i), "store") }

// planKept plans members that have their data directories in dir.
func planKept(ctx context.Context, dir string, n int) ([]Member, error) {
	plans, err := planMembers(ctx, n)
	for i := range plans {
		plans[i].Dir = memberDir(dir, i)
	}
	return plans, err
}

// fillMembers writes the entries through a cluster, whose stores have them when it
// has stopped.
func (c *ColdStartConfig) fillMembers(ctx context.Context, dir string, n int) error {
	plans, err := planKept(ctx, dir, n)
	if err != nil {
		return err
	}
	m, err := startPlanned(ctx, c.Start, plans, formTimeout)
	if err != nil {
		return err
	}
	m.patient(coldStartTimeout)
	err = c.fill(ctx, plans[0].RESP)
	if err = errors.Join(err, m.close()); err != nil {
		return err
	}
	return forgetLogs(dir, n)
}

// fillRedis writes the entries into a Redis and has it save them.
func (c *ColdStartConfig) fillRedis(ctx context.Context, dir string) error {
	r, err := startRedis(ctx, c.Redis, dir)
	if err != nil {
		return err
	}
	err = c.fill(ctx, r.Addr())
	if err == nil {
		err = withRESP(ctx, r.Addr(), func(client *respClient) error {
			_, err := client.call(ctx, "SAVE")
			return err
		})
	}
	return errors.Join(err, r.Close())
}

// fill writes every key once, through the door for Redis clients.
func (c *ColdStartConfig) fill(ctx context.Context, addr string) error {
	clients, err := dialAll(ctx, preloadClients, DialRESP(addr))
	defer func() {
		for _, client := range clients {
			_ = client.Close() // everything has been answered, or err says why not
		}
	}()
	if err != nil {
		return err
	}
	return preload(ctx, c.Workload, Load{Seed: c.Seed}, clients, newPool(c.Workload, c.Seed))
}

// forgetLogs removes everything from the members' folders but their stores, so that
// they start cold.
func forgetLogs(dir string, n int) error {
	for i := range n {
		names, err := os.ReadDir(memberDir(dir, i))
		if err != nil {
			return fmt.Errorf("bench: %w", err)
		}
		for _, name := range names {
			if path := filepath.Join(memberDir(dir, i), name.Name()); path != storeOf(dir, i) {
				if err := os.RemoveAll(path); err != nil {
					return fmt.Errorf("bench: %w", err)
				}
			}
		}
	}
	return nil
}

// patient lets processes take a time to end by themselves.
func (m *members) patient(d time.Duration) {
	for _, p := range m.processes {
		p.patience = d
	}
}

// withRESP calls fn with a connection to a server.
func withRESP(ctx context.Context, addr string, fn func(*respClient) error) error {
	client, err := dialRESP(ctx, addr)
	if err != nil {
		return err
	}
	return errors.Join(fn(client), client.Close())
}
