//go:build proof

package replay

import (
	"context"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab/labtest"
)

const (
	partitions = 8 // as in the data directories of the releases
	// partitionMemory is the least memory limit of a partition.
	partitionMemory = 64 << 10
)

var (
	must  = labtest.Must
	await = labtest.AwaitWithin(patience)
)

// database is a kind of Redis database.
type database struct {
	name    string
	number  int
	options string // of SPACE.CREATE; without any, the first write creates it
	level   space.Level
}

var (
	partitioned = database{"partitioned", 1, "", 0}
	together    = database{"together", 2, "TOGETHER", space.LevelStructures}
	replicated  = database{"replicated", 3, "MODE replicated", space.LevelOrigins}
	eventual    = database{"eventual", 4, "MODE eventual", space.LevelOrigins}
	limited     = database{"limited", 5, "MEMORYLIMIT " + strconv.Itoa(partitions*partitionMemory), 0}
)

// layout describes a grid.
type layout struct {
	name            string
	share           int // of the commands, in percent
	rounds          int // at least
	sizes           int // how many of the sizes its first rounds use
	members, groups int // without groups, the grid decides: three members form one
	secured         bool
	faults          bool
	resizes         bool   // from three members to five and back, under its faults
	archive         string // a release whose data directory the member starts from
	growsTo         []int  // see lab.Config.Sizes
	founded         bool   // by the program of -replay.founder
}

// stage is a running grid.
type stage struct {
	t         *testing.T
	lab       *lab.Lab
	level     space.Level
	token     string     // in a secured grid
	databases []database // one that occurs twice is used twice as often
}

func startStage(t *testing.T, l layout) *stage {
	flags := []string{"--partitions", strconv.Itoa(partitions), "--groups", strconv.Itoa(l.groups), "--log-level", "warn"}
	if l.secured {
		flags = append(flags, "--secure")
	}
	s := &stage{t: t, lab: labtest.Open(t, lab.Config{Members: l.members, Doors: true, DiskBytes: -1, Flags: flags, Resizable: l.resizes, Sizes: l.growsTo})}
	switch {
	case l.archive != "":
		s.unpack(l.archive)
	case l.founded:
		s.found()
	}
	first := s.lab.Member(0)
	if l.secured {
		must(t, s.lab.StartAll())
		s.token = s.cli("user", "add", "replay", "own:db*", "operate", "--admin", first.Dir())
		s.level = space.NewestLevel // as every new grid of this tree
	} else {
		labtest.StartWhole(t, s.lab)
		s.level = labtest.Dial(t, s.lab.Connect).Router().State().Level
	}
	if l.archive != "" { // the writer of this sink does not run
		s.cli("sink", "remove", "archive", "--force", "--addr", first.Addr())
	}
	s.databases = filter([]database{partitioned, together, partitioned, replicated, partitioned, limited, eventual}, func(db database) bool {
		return db.level <= s.level && (db != eventual || !l.faults) // its writes may be lost with a member
	})
	s.retry(&round{protocol: 2, db: partitioned}, time.Now(), "create the databases", s.prepare)
	return s
}

func (s *stage) unpack(release string) {
	archive := filepath.Join("..", "..", "released", "testdata", release+".tar.gz")
	_, err := labtest.Run(s.t.Context(), "tar", "-xzf", archive, "-C", filepath.Dir(s.lab.Member(0).Dir()), "data")
	must(s.t, err)
}

// found lets an earlier release form the grid, which then stays at that release's level.
func (s *stage) found() {
	program := s.lab.Binary()
	for _, m := range s.lab.All() {
		m.Use(*founder)
	}
	labtest.StartWhole(s.t, s.lab)
	must(s.t, s.lab.StopAll())
	for _, m := range s.lab.All() {
		m.Use(program)
	}
}

// cli repeats a command of the program until it succeeds, and returns its output.
func (s *stage) cli(args ...string) string {
	var out []byte
	await(s.t, strings.Join(args, " "), func(ctx context.Context) (err error) {
		out, err = labtest.Run(ctx, s.lab.Binary(), args...)
		return err
	})
	return strings.TrimSpace(string(out))
}

func (s *stage) prepare(c *client) error {
	for _, db := range s.databases {
		name := "db" + strconv.Itoa(db.number)
		if _, err := c.run([]string{"SPACE.DESCRIBE", name}); err == nil || db.options == "" {
			continue
		}
		if _, err := c.run(strings.Fields("SPACE.CREATE " + name + " " + db.options)); err != nil {
			return err
		}
	}
	return loadScripts(c.conn, s.level)
}

// connect connects a client of a round to its member. Under faults it goes on to the next that answers.
func (s *stage) connect(r *round, n int, start time.Time) *client {
	c := &client{start: start}
	await(s.t, "connect", func(ctx context.Context) error {
		if c.member = (r.number + n) % s.lab.Members(); r.faults {
			n++
		}
		raw, err := s.lab.Conn(ctx, 0, s.lab.Door("resp", c.member))
		if err != nil {
			return err
		}
		c.conn = newConn(raw)
		lines := r.greeting()
		if s.token != "" {
			lines = append([][]string{{"AUTH", s.token}}, lines...)
		}
		if _, err = c.run(lines...); err != nil {
			c.Close()
		}
		return err
	})
	return c
}

func (r *round) greeting() [][]string {
	return [][]string{{"HELLO", strconv.Itoa(r.protocol)}, {"SELECT", strconv.Itoa(r.db.number)}}
}
