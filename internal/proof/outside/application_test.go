//go:build proof

package outside

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/spacegrid/spacegrid/internal/proof/postgrestest"
)

// stopJobs ends what a failed script has started. The workers of unit run are not in its process group.
const stopJobs = "trap 'kill $(jobs -p) 2>/dev/null || true; wait' EXIT\n"

// starterDir has the files that spacegrid new writes.
const starterDir = "cmd/spacegrid/internal/scaffold/starter"

// guideDir has the program that the guide leads to.
const guideDir = "docs/examples/concert"

// withPagePorts moves a text from the default ports of spacegrid dev and unit run to those that withPorts replaces.
func withPagePorts(text string) string {
	return strings.NewReplacer(
		"spacegrid dev .", "spacegrid dev . --port-base 7400 --app 127.0.0.1:7404", "127.0.0.1:8080", "127.0.0.1:7404", "127.0.0.1:7380", "127.0.0.1:7401",
		"app: 8080", "app: 7404, port_base: 7400",
	).Replace(text)
}

// checkTutorial follows the tutorial with a real PostgreSQL.
func (m *machine) checkTutorial(t *testing.T) {
	t.Helper()
	t.Parallel()
	m.checkLightClient(t, filepath.Join(m.followWithDatabase(t, "", "tutorial.md"), "shop"))
}

// checkGuide runs install, which must put spacegrid on the PATH, and follows the guide with a real PostgreSQL. That must
// give the program in guideDir, and a go.mod that has a line.
func (m *machine) checkGuide(t *testing.T, install, line string) {
	t.Helper()
	t.Parallel()
	m.run(t, filepath.Join(m.followWithDatabase(t, install, "guide.md"), "concert"), `
		grep -F '`+line+`' go.mod
		for file in *.go; do diff "$file" "$CHECKOUT/`+guideDir+`/$file"; done`)
}

// followWithDatabase runs install, and follows a page with a new PostgreSQL in DATABASE_URL. It returns the directory.
func (m *machine) followWithDatabase(t *testing.T, install, page string) string {
	t.Helper()
	server := postgrestest.Start(t, "wal_level = logical")
	defer func() { must(t, server.Close()) }()
	setup := fmt.Sprintf("\n```sh\n%s%s\nexport SPACEGRID_ADDR=127.0.0.1:7402 DATABASE_URL='%s'\n```\n", stopJobs, install, server.DSN("postgres"))
	return m.follow(t, setup+withPagePorts(m.page(t, page)))
}

// inStarter reports whether an excerpt is part of the files that spacegrid new writes, regardless of indentation.
func (m *machine) inStarter(t *testing.T, excerpt string) bool {
	t.Helper()
	files, err := os.ReadDir(filepath.Join(m.root, starterDir))
	must(t, err)
	words := func(text string) string { return strings.Join(strings.Fields(text), " ") }
	return slices.ContainsFunc(files, func(f os.DirEntry) bool {
		return strings.Contains(words(read(t, filepath.Join(m.root, starterDir, f.Name()))), words(excerpt))
	})
}

// checkLivePage runs install, which must put spacegrid on the PATH, and the two commands that lead to a live page. An order
// then appears on the page, and is still there after a change of the program. go.mod must have a line.
func (m *machine) checkLivePage(t *testing.T, install, line string) {
	t.Helper()
	t.Parallel()
	m.run(t, t.TempDir(), withPorts(withPagePorts(stopJobs+install+`
		spacegrid new shop
		cd shop
		spacegrid dev . &

		grep -F '`+line+`' go.mod
		get() { curl -fs --retry 500 --retry-delay 1 --retry-connrefused "$@"; }
		get http://127.0.0.1:8080/ | grep 'Green tea'
		get http://127.0.0.1:8080/live/spacegrid.js >../spacegrid.mjs
		shipped() {
			timeout 60 node --input-type=module -e "
				import { mirror, watch } from '../spacegrid.mjs';
				for await (const orders of mirror(watch('http://127.0.0.1:8080/live', 'orders'))) {
					if ([...orders.values()].some((o) => o.status === 'shipped' && o.total === '4.95')) process.exit(0);
				}
				process.exit(1);"
		}
		curl -fs -H 'Content-Type: application/json' -d '{"id":"o1","sku":"tea","count":1}' http://127.0.0.1:8080/orders
		shipped
		echo '<p>changed</p>' >>index.html
		until curl -fs http://127.0.0.1:8080/ | grep changed; do sleep 1; done
		shipped
		go test .`), portBase(t)))
}

// checkArchive starts from the archive of make dist. The download is deleted once the application is written.
func (m *machine) checkArchive(t *testing.T) {
	t.Helper()
	m.checkLivePage(t, m.unpackArchive(t)+`
		spacegrid() {
			if [ "$1" = dev ]; then exec "$download/spacegrid" "$@"; fi
			"$download/spacegrid" "$@" && rm "$download"/*-source.tar.gz
		}`, fromArchive)
}

// unpackArchive builds the archive of make dist, once for all tests. It returns the commands that unpack it into $download.
func (m *machine) unpackArchive(t *testing.T) string {
	t.Helper()
	m.archive.Do(func() { m.run(t, m.root, "make archives") })
	return `
		mkdir download && tar -xzf "$CHECKOUT"/bin/dist/spacegrid-` + programVersion + `-linux-*.tar.gz -C download
		download=$PWD/download`
}
