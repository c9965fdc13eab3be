package pgtest

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
)

// Program returns the path of a program of the server's installation, such as pgbench.
func (s *Server) Program(name string) string { return filepath.Join(s.bin, name) }

// StartStandby copies the server, with its settings, and starts the copy as a streaming standby. name is
// its name for synchronous_standby_names. It connects to addr, which is s.Address() or a proxy for it.
// StartStandby returns when the standby accepts connections. The caller closes it.
func (s *Server) StartStandby(ctx context.Context, name, addr string) (*Server, error) {
	dir, err := os.MkdirTemp("", "pgtest")
	if err != nil {
		return nil, err
	}
	standby := &Server{dir: dir, bin: s.bin, owner: s.owner}
	if err = standby.copyFrom(ctx, name, addr); err == nil {
		err = standby.Restart()
	}
	if err != nil {
		return nil, errors.Join(err, standby.Close())
	}
	return standby, nil
}

// copyFrom makes the server's folder from a base backup of the primary at addr.
func (s *Server) copyFrom(ctx context.Context, name, addr string) error {
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return fmt.Errorf("pgtest: the primary's address: %w", err)
	}
	primary := fmt.Sprintf("host=%s port=%s user=postgres sslmode=disable application_name=%s", host, port, name)
	//nolint:gosec // a program of PostgreSQL, and arguments of our own
	cmd := exec.CommandContext(ctx, s.Program("pg_basebackup"), "--pgdata", s.data(), "--dbname", primary,
		"--write-recovery-conf", "--checkpoint", "fast", "--no-sync")
	if err := s.initialize(cmd); err != nil {
		return err
	}
	return s.configure(ctx, nil)
}
