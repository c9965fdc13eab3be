package surge

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab"
)

// WorkerCommand is the subcommand of spacegrid bench that runs [Unit] as member.Main would.
const WorkerCommand = "surge-worker"

// routeSeller starts the workers, and returns a generator of sales at their own ports. They have no quota, and may use
// all processors: they stand for processes that can be multiplied.
func (c *cluster) routeSeller(ctx context.Context) (*generator, error) {
	addrs, err := lab.FreePorts(ctx, c.cfg.Workers)
	if err != nil {
		return nil, err
	}
	err = c.processors.startOn((*Processors).ofWorkers, func() error {
		for i, addr := range addrs {
			name := "w" + strconv.Itoa(i+1)
			p, err := c.lab.Start(name, c.lab.Binary(), "bench", WorkerCommand, "--worker", "--name", name,
				"--addr", strings.Join(c.lab.Addrs(), ","), "--app", addr, "--http", "-")
			if err != nil {
				return err
			}
			c.workers = append(c.workers, p)
			c.cfg.Progress("%s: pid %d, app %s, log %s", name, p.PID(), addr, p.Log())
		}
		return nil
	})
	encode := func(buf []byte, id int) []byte {
		s := newSale(id, c.cfg.Hot)
		return appendPost(buf, salePath, `{"item":"`+s.Item+`","order":"`+s.Order+`"}`)
	}
	return newGenerator(func(i int) caller {
		return &socketCaller{addr: addrs[i%len(addrs)], protocol: httpProtocol, encode: encode}
	}), err
}

// workersDied returns an error for each worker that has ended.
func (c *cluster) workersDied() (err error) {
	for _, p := range c.workers {
		if !p.Running() {
			err = errors.Join(err, fmt.Errorf("surge: worker %s has ended (see %s)", p.Name(), p.Log()))
		}
	}
	return err
}
