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
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab/labtest"
)

// selectEnv is a regular expression for the names of the libraries to run. Without it, the tests are
// skipped, because they install from package registries.
const selectEnv = "SPACEGRID_LIBRARIES"

// roundTime limits one use of a library, on a busy machine.
const roundTime = 3 * time.Minute

var onRedis = flag.Bool("libraries.redis", false, "check the drivers against redis-server, without faults")

// library is a library that a driver knows by its name.
type library struct {
	name     string
	language *language
	queue    bool // its driver can produce and work
}

var libraries = []library{
	{"redis-py-lock", python, false},
	{"django-redis", python, false},
	{"python-redis-lock", python, false},
	{"limits", python, false},
	{"channels-redis", python, false},
	{"rq", python, false},
	{"celery", python, true},
	{"redlock", node, false},
	{"rate-limiter-flexible", node, false},
	{"socket.io", node, false},
	{"bullmq", node, true},
	{"sidekiq", ruby, true},
	{"redsync", golang, false},
	{"redis-rate", golang, false},
	{"rueidis", golang, false},
	{"asynq", golang, true},
	{"redisson", java, false},
	{"spring-session", java, false},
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

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// start starts a process that ends with the test at the latest.
func start(t *testing.T, name string, env []string, command ...string) *lab.Process {
	p, err := lab.Start(name, filepath.Join(t.TempDir(), "log"), env, command...)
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
func (l library) start(t *testing.T, address string, args ...string) *lab.Process {
	source, dir, err := l.language.paths()
	must(t, err)
	script := `cd "$INSTALLED" && ` + l.language.driver + ` "$@"`
	return start(t, l.name, []string{"SOURCE=" + source, "INSTALLED=" + dir}, append([]string{"sh", "-c", script, "sh", l.name, address}, args...)...)
}

// startServers starts three members and returns their Redis ports. With -libraries.redis it starts
// redis-server instead, and the lab is nil.
func startServers(t *testing.T) (l *lab.Lab, addresses []string) {
	if *onRedis {
		addresses, err := lab.FreePorts(t.Context(), 1)
		must(t, err)
		host, port, _ := net.SplitHostPort(addresses[0])
		start(t, "redis", nil, "redis-server", "--bind", host, "--port", port, "--save", "", "--dir", t.TempDir(), "--logfile", "log")
		must(t, lab.Poll(t.Context(), roundTime, "redis-server listens", func(context.Context) error {
			c, err := net.Dial("tcp", addresses[0])
			if err == nil {
				c.Close()
			}
			return err
		}))
		return nil, addresses
	}
	l = labtest.Open(t, lab.Config{Members: 3, Doors: true, DiskBytes: -1})
	must(t, l.StartAll())
	must(t, l.AwaitWhole(t.Context()))
	return l, []string{l.Door("resp", 0), l.Door("resp", 1), l.Door("resp", 2)}
}

// Each library works in database 0 of three members, whichever member it connects to.
func TestLibraries(t *testing.T) {
	_, addresses := startServers(t)
	for i, l := range libraries {
		t.Run(l.name, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), roundTime)
			defer cancel()
			_, err := l.start(t, addresses[i%len(addresses)]).Output(ctx)
			must(t, err)
		})
	}
}
