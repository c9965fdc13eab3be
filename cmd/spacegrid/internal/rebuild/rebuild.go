// Package rebuild runs a Go program, and builds and restarts it when its files change.
//
// It polls the files, which works on every file system and with editors that replace them. The running program is
// stopped only after a build has produced a different one, so a compile error leaves it running.
package rebuild

import (
	"context"
	"fmt"
	"io"
	"path/filepath"
	"strings"
	"time"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/gotool"
	"github.com/spacegrid/spacegrid/internal/server/serve"
)

// pollEvery is the pause between two looks at the files. A build begins when two looks agree, so that it sees all files
// of one save.
const pollEvery = 200 * time.Millisecond

// Config describes a program.
type Config struct {
	Dir     string   // of its main package
	Program string   // the absolute path that it is built to
	Args    []string // its arguments
	Env     []string // added to its environment
	Ignore  []string // absolute paths of directories whose files do not count
	// Out gets the program's standard output, and Err its standard error and the notes of Run. Both must be safe for
	// concurrent use.
	Out, Err io.Writer
}

// Run blocks until ctx ends, and then stops the program. A program that does not compile, or that ends, is reported, and
// is tried again after the next change. Run fails only if it cannot list the files.
func Run(ctx context.Context, c Config) error {
	l := &loop{Config: c}
	defer l.stop()
	seen, err := scan(c.Dir, c.Ignore)
	if err != nil {
		return err
	}
	l.notef("building %s; the first build may have to compile Spacegrid", c.Dir)
	l.built = seen
	l.rebuild(ctx, true)
	ticker := time.NewTicker(pollEvery)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-l.running.ended():
			if ctx.Err() == nil { // Ctrl-C reaches the program too
				l.notef("the program has ended (%s); it starts again after the next change", l.running.state())
			}
			l.running = nil
		case <-ticker.C:
			before := seen
			if seen, err = scan(c.Dir, c.Ignore); err != nil {
				return err
			}
			if changed := seen.firstChange(l.built); changed != "" && seen.firstChange(before) == "" {
				l.built = seen
				l.onChange(ctx, changed)
			}
		}
	}
}

// loop is the state of one Run.
type loop struct {
	Config
	built   files  // as they were when the last build began
	running *child // nil if there is none
	hash    string // of the program that was started last
	failure string // of the last build
}

// onChange says nothing about a file that turns out not to matter. It may be the log that these notes go to.
func (l *loop) onChange(ctx context.Context, file string) {
	source := strings.HasSuffix(file, ".go")
	if source {
		l.notef("%s has changed: building", file)
	}
	l.rebuild(ctx, source || filepath.Ext(file) == ".yaml")
}

// rebuild builds the program, and restarts it if it differs. With retry, it also repeats what has failed before.
func (l *loop) rebuild(ctx context.Context, retry bool) {
	hash, err := l.build(ctx)
	if ctx.Err() != nil {
		return
	}
	if err != nil {
		// A build that has seen half of a later save is repeated anyway.
		if now, _ := scan(l.Dir, l.Ignore); !strings.HasSuffix(now.firstChange(l.built), ".go") {
			l.reportFailure(err, retry)
		}
		return
	}
	recovered := l.failure != ""
	if l.failure = ""; hash == l.hash && (l.running != nil || !retry) {
		if retry || recovered {
			l.notef("the program is unchanged, so it is not restarted")
		}
		return
	}
	if l.running != nil {
		l.notef("restarting with the new version")
	}
	l.stop()
	l.hash = hash
	if l.running, err = start(&l.Config); err != nil {
		l.notef("the program does not start: %v", err)
	}
}

func (l *loop) build(ctx context.Context) (hash string, _ error) {
	// Without the state of the repository, the same source gives the same program.
	if _, err := gotool.Run(ctx, l.Dir, nil, "build", "-buildvcs=false", "-o", l.Program, "."); err != nil {
		return "", err
	}
	return serve.HashProgram(l.Program)
}

func (l *loop) reportFailure(err error, again bool) {
	if err.Error() == l.failure && !again {
		return
	}
	l.failure = err.Error()
	outcome := "the program starts once it compiles"
	if l.running != nil {
		outcome = "the previous version keeps running"
	}
	l.notef("%s\nthe build has failed; %s", l.failure, outcome)
}

func (l *loop) stop() {
	if l.running != nil && !l.running.stop() {
		l.notef("the program was killed, because it had not stopped after %v", stopTimeout)
	}
	l.running = nil
}

func (l *loop) notef(format string, args ...any) { fmt.Fprintf(l.Err, format+"\n", args...) }
