//go:build proof

package outside

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
)

// lightClientBytes limits the size of a program that uses the light client.
const lightClientBytes = 9_000_000

var (
	// block matches a fenced block, with the name of the file that the text before it gives.
	block    = regexp.MustCompile("(?s)(?:Save this as `([^`]+)`:\n)?\n```(\\w*)\n(.*?\n)```")
	version  = regexp.MustCompile(` +\d+ +\{`)
	pagePort = regexp.MustCompile(`\b74[012]\d\b`)
)

// withPorts moves the ports 7400 to 7429 of a page to those from base on.
func withPorts(text string, base int) string {
	return pagePort.ReplaceAllStringFunc(text, func(port string) string {
		n, _ := strconv.Atoi(port)
		return strconv.Itoa(base + n - 7400)
	})
}

// follow does what the text of a page says in an empty directory, which it returns. It saves the Go blocks, runs the
// shell blocks, and expects the lines of the text blocks in their output, in order. "…" stands for any word.
func (m *machine) follow(t *testing.T, page string) string {
	t.Helper()
	var script strings.Builder
	var want []string
	for _, b := range block.FindAllStringSubmatch(withPorts(page, portBase(t)), -1) {
		switch file, language, text := b[1], b[2], b[3]; {
		case file != "":
			fmt.Fprintf(&script, "cat >%s <<'EOF'\n%sEOF\n", file, text)
		case language == "sh":
			script.WriteString(text)
		case language == "text":
			want = append(want, strings.Split(strings.TrimSpace(text), "\n")...)
		case language == "", m.inStarter(t, text): // a diagram, or an excerpt
		default:
			t.Fatalf("the page does not say what to do with this:\n%s", text)
		}
	}
	dir := t.TempDir()
	out := m.run(t, dir, script.String())
	rest := out
	for _, line := range want {
		pattern := strings.ReplaceAll(regexp.QuoteMeta(strings.Join(strings.Fields(line), " ")), " ", " +")
		at := regexp.MustCompile("(?m)^ *" + strings.ReplaceAll(pattern, "…", `\S+`) + "$").FindStringIndex(rest)
		if at == nil {
			t.Fatalf("the page shows %s, and the commands print:\n%s", line, out)
		}
		rest = rest[at[1]:]
	}
	if len(want) == 0 {
		t.Error("the page shows no output")
	}
	return dir
}

// checkGettingStarted follows the examples of a page on the member that the README leaves, which has a
// space of seats.
func (m *machine) checkGettingStarted(t *testing.T) {
	t.Helper()
	_, page, _ := strings.Cut(m.page(t, "start.md"), "## Spaces and entries")
	page, _, _ = strings.Cut(page, "## The command line")
	m.follow(t, "\n```sh\n"+`
		spacegrid dev --port-base 7400 &
		export SPACEGRID_ADDR=127.0.0.1:7402
		spacegrid space create seats --key id
		set +ex; exec 2>&1 # the page shows an error
`+"```\n"+version.ReplaceAllString(page, " … {")+
		"\n```sh\ntest $? = 5\n```\n") // the status of that error
}

// checkLightClient checks that a client program in the module in dir links nothing of a member, has no
// C code outside the standard library, and has less than half the size of a program that calls grid.Dial,
// with symbols and debug information.
func (m *machine) checkLightClient(t *testing.T, dir string) {
	t.Helper()
	m.run(t, dir, `cp -r "$CHECKOUT/internal/proof/outside/testdata/"{buy,dial} .`)
	deps := m.run(t, dir, `CGO_ENABLED=1 go list -deps -f '{{if not .Standard}}{{.ImportPath}} cgo={{len .CgoFiles}}{{end}}' ./buy`)
	if heavy := regexp.MustCompile(`.*(pebble|raft|memberlist|grid/internal/replica|grid/cluster |cgo=[^0]).*`).FindAllString(deps, -1); heavy != nil {
		t.Errorf("the light client links %q", heavy)
	}
	m.run(t, dir, `GOFLAGS=-trimpath go build -o bin/ ./buy ./dial`)
	light, err := os.Stat(filepath.Join(dir, "bin", "buy"))
	must(t, err)
	full, err := os.Stat(filepath.Join(dir, "bin", "dial"))
	must(t, err)
	if t.Logf("the client program has %d bytes, and one with package grid %d", light.Size(), full.Size()); 2*light.Size() >= full.Size() {
		t.Error("that is half or more")
	}
	if light.Size() > lightClientBytes {
		t.Errorf("the client program has more than %d bytes", lightClientBytes)
	}
}
