package provision

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/entry/evolution"
)

// reportTime limits how long a version may take to print its fields.
const reportTime = 5 * time.Second

// checkFields refuses an update that would lose a stored field. It returns a warning if it cannot tell.
func (p *provisioner) checkFields(ctx context.Context, from, to string) (warning string, err error) {
	var reports [2]evolution.Report
	for i, version := range []string{from, to} {
		if err := p.readFields(ctx, version, &reports[i]); err != nil {
			return fmt.Sprintf("version %s cannot report its stored fields (--%s: %v), so a renamed or removed one is not noticed", version, evolution.Flag, err), nil
		}
	}
	ctx, cancel := context.WithTimeout(ctx, requestTime)
	defer cancel()
	var unknown error
	lost := evolution.Lost(&reports[0], &reports[1], func(name string) *space.Definition {
		def, err := p.grid.Describe(ctx, name)
		switch {
		case errors.Is(err, grid.ErrNoSpace): // or the provisioner's user may not see it
			return &space.Definition{Name: name}
		case err != nil:
			unknown = cmp.Or(unknown, err)
			return nil
		}
		return &def
	})
	switch {
	case len(lost) > 0:
		return "", errors.New(strings.Join(lost, "; "))
	case unknown != nil:
		return "", fmt.Errorf("the stored fields cannot be compared, so update again: %w", unknown)
	}
	left := slices.DeleteFunc(slices.Sorted(maps.Keys(reports[0].Spaces)), func(name string) bool { _, kept := reports[1].Spaces[name]; return kept })
	if len(left) > 0 {
		return fmt.Sprintf("version %s no longer declares %s, whose entries stay", to, enumerate(left)), nil
	}
	return "", nil
}

// readFields runs the copy of a version with its arguments, which may select its spaces.
func (p *provisioner) readFields(ctx context.Context, version string, into *evolution.Report) error {
	words, err := p.dir.command(version)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, reportTime)
	defer cancel()
	cmd := exec.CommandContext(ctx, words[0], append(words[1:], "--"+evolution.Flag)...) //nolint:gosec // the operator's program
	cmd.Dir, cmd.Env, cmd.WaitDelay = p.base, programEnvironment(), time.Second
	out, err := cmd.Output()
	if err != nil {
		return err
	}
	lines := strings.Split(strings.TrimSpace(string(out)), "\n") // the program may print before it reads its flags
	return json.Unmarshal([]byte(lines[len(lines)-1]), into)
}
