//go:build proof

package schemas

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/connect/pgtable"
	"github.com/spacegrid/spacegrid/internal/connect/source"
	"github.com/spacegrid/spacegrid/internal/proof/binarytest"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab"
	"github.com/spacegrid/spacegrid/internal/proof/postgrestest"
	"github.com/spacegrid/spacegrid/internal/sys/process"
)

var (
	folder     = flag.String("schemas.dir", "", "the folder with a file NAME.sql for each schema")
	partitions = flag.String("schemas.partitions", "64", "the partitions of each grid; fewer take less time")
)

const (
	// patience limits each step, of which compiling hundreds of structs takes longest.
	patience = 15 * time.Minute
	// appName is that of the application, its unit and its reader.
	appName = "app"
)

// dumpedRole matches the roles that a dump expects.
var dumpedRole = regexp.MustCompile(`(?m)^(?:ALTER .* OWNER TO|GRANT .* TO|REVOKE .* FROM) (\w+);`)

func TestMain(m *testing.M) {
	if flag.Parse(); *folder == "" {
		os.Exit(m.Run())
	}
	os.Exit(binarytest.Share(m.Run))
}

// The plan for all tables that have a key can be added unedited.
func TestPlansAreAdded(t *testing.T) {
	forEachSchema(t, func(d *database) {
		command := binarytest.Path(d)
		plan := filepath.Join(d.TempDir(), "plan.yaml")
		d.must(os.WriteFile(plan, []byte(d.run(".", command, append([]string{"reader", "plan", "--from", "env:DATABASE_URL", "--owner", "grid"}, d.keyed...)...)), 0o600))
		addr, stop := d.startMember(command, "serve")
		defer stop()
		d.run(".", command, "reader", "add", appName, "--config", "@"+plan, "--addr", addr, "--timeout", patience.String())
		d.report(addr)
	})
}

// The application for all tables that have a key builds unedited, and is deployed without the database and with it.
func TestApplicationsAreDeployed(t *testing.T) {
	forEachSchema(t, func(d *database) {
		root, err := filepath.Abs("../../..")
		d.must(err)
		dir := filepath.Join(d.TempDir(), appName)
		d.run(".", binarytest.Path(d), "new", dir, "--from", "env:DATABASE_URL", "--source", root)
		d.run(dir, "go", "build", "-buildvcs=false", "-o", appName, ".")
		_, stop := d.startMember(filepath.Join(dir, appName), "--database", "none")
		stop()
		addr, stop := d.startMember(filepath.Join(dir, appName), "--database", "env:DATABASE_URL")
		defer stop()
		d.report(addr)
	})
}

// database is a server with one schema.
type database struct {
	*testing.T
	dsn   string
	keyed []string // the tables that have a key
}

func forEachSchema(t *testing.T, check func(*database)) {
	if *folder == "" {
		t.Skip("it needs a folder of schemas: run make schemas")
	}
	files, err := filepath.Glob(filepath.Join(*folder, "*.sql"))
	if err != nil || len(files) == 0 {
		t.Fatalf("%s has no files NAME.sql: %v", *folder, err)
	}
	for _, file := range append([]string{"testdata/awkward.sql"}, files...) {
		t.Run(strings.TrimSuffix(filepath.Base(file), ".sql"), func(t *testing.T) {
			server := postgrestest.Start(t, "wal_level = logical", "fsync = off")
			defer server.Close()
			d := &database{T: t, dsn: server.DSN("postgres")}
			d.load(server.Program("psql"), file)
			check(d)
		})
	}
}

func (d *database) load(psql, file string) {
	text, err := os.ReadFile(file)
	d.must(err)
	args, roles := []string{d.dsn, "--quiet", "--no-psqlrc", "--set", "ON_ERROR_STOP=1"}, []string{"postgres", "PUBLIC"}
	for _, match := range dumpedRole.FindAllStringSubmatch(string(text), -1) {
		if role := match[1]; !slices.Contains(roles, role) {
			args, roles = append(args, "--command", "CREATE ROLE "+role), append(roles, role)
		}
	}
	d.run(".", psql, append(args, "--file", file)...)
	tables, err := pgtable.ReadSchema(d.bounded(), d.dsn, nil)
	d.must(err)
	for i := range tables {
		switch why := tables[i].WhyUnusable(source.OwnerGrid); {
		case why == "":
			d.keyed = append(d.keyed, tables[i].Name)
		case !strings.Contains(why, "has no primary key") && !strings.Contains(why, "is a view"):
			d.Errorf("a table with a key cannot be used: %s", why)
		}
	}
	d.Logf("%d of %d tables and views have a key", len(d.keyed), len(tables))
}

// run runs a program with the database in DATABASE_URL, and returns its output.
func (d *database) run(dir, program string, args ...string) string {
	d.Helper()
	var problems strings.Builder
	cmd := exec.CommandContext(d.bounded(), program, args...)
	cmd.Dir, cmd.Env, cmd.Stderr = dir, append(os.Environ(), "DATABASE_URL="+d.dsn, "GOWORK=off"), &problems
	out, err := cmd.Output()
	if err != nil {
		d.Fatalf("%s %.200q: %v\n%s", filepath.Base(program), args[:min(len(args), 2)], err, &problems)
	}
	return string(out)
}

// startMember returns the address of a member once it is ready.
func (d *database) startMember(command ...string) (addr string, stop func()) {
	addrs, err := lab.FreePorts(d.Context(), 2)
	d.must(err)
	command = append(command, "--name", "m1", "--dir", d.TempDir(), "--partitions", *partitions,
		"--resp", "-", "--http", "-", "--listen", addrs[0], "--gossip", addrs[1])
	p, err := process.Start("member", filepath.Join(d.TempDir(), "log"), []string{"DATABASE_URL=" + d.dsn}, command...)
	d.must(err)
	d.Cleanup(p.Kill)
	began := time.Now()
	for !strings.Contains("\n"+p.Logged(), "\nready in") {
		if !p.Running() || time.Since(began) > patience {
			d.Fatalf("the member is not ready:\n%s", p.Tail())
		}
		time.Sleep(100 * time.Millisecond)
	}
	return addrs[0], func() {
		if p.Kill(); d.Failed() {
			d.Log(p.Tail())
		}
	}
}

// report waits until the reader has every table with a key, and logs who checks their constraints.
func (d *database) report(addr string) {
	g, err := grid.Dial(d.bounded(), addr)
	d.must(err)
	defer g.Close()
	began := time.Now()
	d.must(g.WaitReader(d.bounded(), appName))
	d.Logf("the wait for the reader has taken %v", time.Since(began).Round(time.Second))
	readers, err := g.Readers(d.bounded())
	if d.must(err); len(readers) != 1 || len(readers[0].Tables) != len(d.keyed) {
		d.Fatalf("the reader lacks some of the %d tables: %.2000s", len(d.keyed), fmt.Sprintf("%+v", readers))
	}
	d.Log(summary(&readers[0]))
}

func (d *database) bounded() context.Context {
	ctx, cancel := context.WithTimeout(d.Context(), patience)
	d.Cleanup(cancel)
	return ctx
}

func (d *database) must(err error) {
	d.Helper()
	if err != nil {
		d.Fatal(err)
	}
}
