//go:build proof

package oscar

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab/labtest"
	"github.com/spacegrid/spacegrid/internal/proof/programtest"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
)

// environment is Python's virtual environment, which later runs reuse.
const environment = "../../../../bin/oscar"

// shop is the process of testdata/shop.py. One goroutine uses it at a time.
type shop struct {
	requests io.Writer
	answers  *bufio.Scanner

	item       int64
	attempts   int
	sold       []string // the numbers of its orders
	deliveries int
	delivered  int // the sum of their amounts
}

// startShop installs Oscar, and returns once that has migrated the database and created an item.
func startShop(t *testing.T, dsn string) *shop {
	ctx := t.Context()
	python, err := filepath.Abs(filepath.Join(environment, "bin", "python")) // Python warns of ".." in its path
	labtest.Must(t, err)
	if _, err := os.Stat(python); err != nil {
		_, err = labtest.Run(ctx, programtest.Find(t, "python3"), "-m", "venv", environment)
		labtest.Must(t, err)
	}
	_, err = labtest.Run(ctx, python, "-m", "pip", "install", "--quiet", "--no-deps", "--requirement", "testdata/requirements.txt")
	labtest.Must(t, err)

	cmd := exec.CommandContext(ctx, python, "testdata/shop.py")
	cmd.Env, cmd.Stderr = append(os.Environ(), "DATABASE_URL="+dsn), os.Stderr
	requests, err := cmd.StdinPipe()
	labtest.Must(t, err)
	answers, err := cmd.StdoutPipe()
	labtest.Must(t, err)
	labtest.Must(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() }) // the end of the context has killed it

	s := &shop{requests: requests, answers: bufio.NewScanner(answers)}
	s.answers.Scan()
	s.item, err = strconv.ParseInt(s.answers.Text(), 10, 64)
	labtest.Must(t, err)
	return s
}

// sell places an order for one item, and reports whether one was left.
func (s *shop) sell(ctx context.Context) (bool, error) {
	s.attempts++
	number := fmt.Sprint("oscar-", s.attempts)
	answer, err := s.ask(ctx, "sell "+number)
	if answer == "sold" {
		s.sold = append(s.sold, number)
	}
	return answer == "sold", err
}

// restock adds to the stock. The amount may be negative.
func (s *shop) restock(ctx context.Context, amount int) error {
	s.deliveries++
	s.delivered += amount
	_, err := s.ask(ctx, fmt.Sprint("restock ", s.deliveries, " ", amount))
	return err
}

// ask repeats a request until the database has decided it.
func (s *shop) ask(ctx context.Context, request string) (string, error) {
	for {
		if _, err := fmt.Fprintln(s.requests, request); err != nil {
			return "", err
		}
		if !s.answers.Scan() {
			return "", fmt.Errorf("the shop has ended at %q", request)
		}
		if answer := s.answers.Text(); answer != "again" {
			return answer, nil
		}
		if !backoff.Pause(ctx, retryPause) {
			return "", fmt.Errorf("the shop's request %q: %w", request, ctx.Err())
		}
	}
}
