//go:build proof

package outside

import (
	"flag"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/spacegrid/spacegrid/internal/proof/postgrestest"
	"github.com/spacegrid/spacegrid/internal/proof/programtest"
)

var (
	clients = flag.Bool("clients", false, "generate clients of the guide's sale, which installs the generators from PyPI and npm")

	guideSchema = regexp.MustCompile(`(?s)<<'END'\n(CREATE TABLE .*?)\nEND\n`)
	// clientExample matches the name and the text of a program, the commands that run it, and their output.
	clientExample = regexp.MustCompile("(?s)Save this as `([\\w.]+)`.*?```\\w+\n(.*?)```\n\n```sh\n(.*?)```\n```text\n(.*?)```")
)

// The Python and TypeScript clients of the manual are generated from the document of the guide's sale. Each buys a seat, and tells
// "sold out" from "log in" by type. Each also waits in a paused room and keeps its place.
func TestGeneratedClientsBuyASeat(t *testing.T) {
	if !*clients {
		t.Skip("run it with make openapi-sale")
	}
	programtest.Need(t, "python3", "npm")
	root, err := filepath.Abs("../../..")
	must(t, err)
	server := postgrestest.Start(t, "wal_level = logical", "fsync = off")
	defer func() { must(t, server.Close()) }()
	m := &machine{root: root, env: append(os.Environ(), "CHECKOUT="+root, "DATABASE_URL="+server.DSN("postgres"))}
	conn, err := server.Connect(t.Context(), "postgres")
	must(t, err)
	defer conn.Close(t.Context())
	_, err = conn.Exec(t.Context(), guideSchema.FindStringSubmatch(m.page(t, "guide.md"))[1])
	must(t, err)

	dir, base := t.TempDir(), portBase(t)
	examples := clientExample.FindAllStringSubmatch(withPorts(withPagePorts(m.page(t, "clients.md")), base), -1)
	if len(examples) != 2 {
		t.Fatalf("the page has %d examples", len(examples))
	}
	script := withPorts(stopJobs+`
		go build -C "$CHECKOUT" -o "$PWD/sale" ./`+guideDir+`
		./sale --database env:DATABASE_URL --port-base 7400 --app 127.0.0.1:7404 --log-level error &
		curl -fs --retry 60 --retry-delay 1 --retry-connrefused http://127.0.0.1:7404/readyz
		pause() { curl -fs -X PATCH -H 'Content-Type: application/json' -d "{\"paused\":$1}" http://127.0.0.1:7401/v1/rooms/concert/sale; }
		waits() { curl -fs http://127.0.0.1:7401/v1/rooms | grep "\"waiting\":$1,"; }
	`, base)
	for _, e := range examples {
		must(t, os.WriteFile(filepath.Join(dir, e[1]), []byte(e[2]), 0o644))
		script += "pause true\n(\n" + e[3] + ") >" + e[1] + `.out &
			until waits 1; do kill -0 $!; sleep 1; done
			pause false
			wait $!
			until waits 0; do sleep 1; done
		`
	}
	// A misspelled refusal must not compile.
	m.run(t, dir, script+withPorts(`
		sed "s/case 'log-in'/case 'login'/" buy.mts >wrong.mts
		(npx tsc --strict --noEmit --target es2022 --module nodenext wrong.mts || true) | grep TS2678
		curl -fs -X POST http://127.0.0.1:7401/v1/sinks/concert/flush`, base))
	for _, e := range examples {
		if got := read(t, filepath.Join(dir, e[1]+".out")); !strings.HasSuffix(got, e[4]) {
			t.Errorf("%s prints:\n%s\nwant:\n%s", e[1], got, e[4])
		}
	}

	var sold string
	const query = "SELECT string_agg(section || ' ' || email, ', ') FROM orders WHERE status = 'held'"
	if err := conn.QueryRow(t.Context(), query).Scan(&sold); err != nil || sold != "stalls ann@example.com, stalls ann@example.com" {
		t.Errorf("the table has %q: %v", sold, err)
	}
}
