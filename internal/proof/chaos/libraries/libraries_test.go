//go:build proof

package libraries

import (
	"context"
	"flag"
	"log"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab/labtest"
	"github.com/spacegrid/spacegrid/internal/proof/programtest"
	"github.com/spacegrid/spacegrid/internal/sys/process"
)

// selectEnv is a regular expression for the names of the libraries to run. Without it, the tests are
// skipped, because they install from package registries.
const selectEnv = "SPACEGRID_LIBRARIES"

// leastRemovedJobs is how many jobs BullMQ removes at once, unless -libraries.jobs is more. That many took more operations
// than a commit has below level 13, and need little of the time that a script may take on a busy machine.
const leastRemovedJobs = 1000

// roundTime limits one use of a library, on a busy machine.
const roundTime = 3 * time.Minute

var (
	onRedis  = flag.Bool("libraries.redis", false, "check the drivers against redis-server, without faults")
	together = flag.Bool("libraries.together", false, "keep all keys of database 0 in one partition")
)

// library is a library that a driver knows by its name.
type library struct {
	name     string
	language *language
	queue    queueKind
}

// queueKind says whether a driver can produce and work, and how its worker gets a job.
type queueKind int

const (
	noQueue queueKind = iota
	popped            // the job leaves the server
	leased            // the job stays there until the worker has done it
)

var libraries = []library{
	{"redis-py-lock", python, noQueue},
	{"django-redis", python, noQueue},
	{"python-redis-lock", python, noQueue},
	{"limits", python, noQueue},
	{"channels-redis", python, noQueue},
	{"rq", python, noQueue},
	{"celery", python, popped},
	{"redlock", node, noQueue},
	{"rate-limiter-flexible", node, noQueue},
	{"socket.io", node, noQueue},
	{"bullmq", node, leased},
	{"sidekiq", ruby, popped},
	{"redsync", golang, noQueue},
	{"redis-rate", golang, noQueue},
	{"rueidis", golang, noQueue},
	{"asynq", golang, leased},
	{"redisson", java, noQueue},
	{"spring-session", java, noQueue},
	{"redis-py" + sentinelSuffix, python, noQueue},
	{"ioredis" + sentinelSuffix, node, noQueue},
	{"go-redis" + sentinelSuffix, golang, noQueue},
}

// The libraries are installed first, because the tests run in a private network.
func TestMain(m *testing.M) {
	if os.Getenv(selectEnv) == "" {
		log.Println("SKIPPED: set " + selectEnv + ", or run make redis-libraries")
		return
	}
	selected, err := regexp.Compile("^(" + os.Getenv(selectEnv) + ")$")
	if err != nil {
		log.Fatal(err)
	}
	libraries = slices.DeleteFunc(libraries, func(l library) bool { return !selected.MatchString(l.name) })
	if len(libraries) == 0 {
		log.Fatalf("%s selects no library", selectEnv)
	}
	for _, l := range libraries {
		if err := l.language.ensureInstalled(context.Background()); err != nil {
			log.Fatal(err)
		}
	}
	labtest.Main(m)
}

var must = labtest.Must

// start starts a process that ends with the test at the latest.
func start(t *testing.T, name string, env []string, command ...string) *process.Process {
	p, err := process.Start(name, filepath.Join(t.TempDir(), "log"), env, command...)
	must(t, err)
	t.Cleanup(func() {
		_ = p.Stop()
		if t.Failed() {
			t.Logf("%s: %s", name, p.Tail())
		}
	})
	return p
}

// start starts the library's driver.
func (l library) start(t *testing.T, address string, args ...string) *process.Process {
	source, dir, err := l.language.paths()
	must(t, err)
	script := `cd "$INSTALLED" && ` + l.language.driver + ` "$@"`
	env := []string{"SOURCE=" + source, "INSTALLED=" + dir, "JOBS=" + strconv.Itoa(max(*jobCount, leastRemovedJobs))}
	return start(t, l.name, env, append([]string{"sh", "-c", script, "sh", l.name, address}, args...)...)
}

// startServers starts three members and returns their Redis ports. With -libraries.redis it starts
// redis-server instead, and the lab is nil.
func startServers(t *testing.T) (l *lab.Lab, addresses []string) {
	if *onRedis {
		addresses, err := lab.FreePorts(t.Context(), 1)
		must(t, err)
		host, port, _ := net.SplitHostPort(addresses[0])
		start(t, "redis", nil, programtest.Find(t, "redis-server"), "--bind", host, "--port", port, "--save", "", "--dir", t.TempDir(), "--logfile", "log")
		must(t, lab.Poll(t.Context(), roundTime, "redis-server listens", func(context.Context) error {
			c, err := net.Dial("tcp", addresses[0])
			if err == nil {
				c.Close()
			}
			return err
		}))
		return nil, addresses
	}
	l = labtest.Open(t, lab.Config{Members: 3, Groups: 3, Doors: true, DiskBytes: -1, Flags: []string{"--together=" + strconv.FormatBool(*together)}})
	labtest.StartWhole(t, l)
	return l, []string{l.Door("resp", 0), l.Door("resp", 1), l.Door("resp", 2)}
}

// Each library works in database 0 of three members, whichever member it connects to.
func TestLibraries(t *testing.T) {
	_, addresses := startServers(t)
	for i, l := range libraries {
		t.Run(l.name, func(t *testing.T) {
			if l.usesSentinel() && *onRedis {
				t.Skip("SKIPPED: redis-server is no sentinel")
			}
			ctx, cancel := context.WithTimeout(t.Context(), roundTime)
			defer cancel()
			_, err := l.start(t, addresses[i%len(addresses)]).Output(ctx)
			must(t, err)
		})
	}
}
