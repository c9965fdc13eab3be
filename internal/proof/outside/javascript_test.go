//go:build proof

package outside

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/spacegrid/spacegrid/internal/proof/programtest"
)

const typescript = "typescript@7.1.2"

// checkJavaScript installs the packed module, checks its types, and runs testdata/watch.test.mjs against
// three members and a secured one.
func (m *machine) checkJavaScript(t *testing.T) {
	t.Helper()
	programtest.Need(t, "node", "npm")
	dir := t.TempDir()
	must(t, os.CopyFS(dir, os.DirFS("testdata")))
	base := portBase(t)
	counter := block.FindStringSubmatch(withPorts(m.page(t, "javascript.md"), base))[3] // the page's first example
	must(t, os.WriteFile(filepath.Join(dir, "counter.mjs"), []byte(counter), 0o600))
	m.run(t, dir, withPorts(`
		for i in 0 1 2; do
			spacegrid serve --name m$i --expect 3 --partitions 12 --port-base $((7400 + 10 * i)) --join 127.0.0.1:7403,127.0.0.1:7413 --log-level error &
			PIDS+="$! " MEMBERS+="http://127.0.0.1:$((7401 + 10 * i)) "
		done
		spacegrid serve --dir secured --secure --partitions 4 --port-base 7404 --log-level error &

		echo '{}' >package.json
		npm install --prefer-offline --no-audit --no-fund --ignore-scripts "$(npm pack "$CHECKOUT/gateway/console/js")" `+typescript+`
		node_modules/.bin/tsc --noEmit --strict --module nodenext --target es2022 --allowJs --checkJs types.mts counter.mjs

		until spacegrid spaces --admin secured; do sleep 0.2; done
		spacegrid user add ann read:default --admin secured >token
		spacegrid space create seats --addr 127.0.0.1:7402
		export PIDS MEMBERS SECURED=https://127.0.0.1:7405 NODE_EXTRA_CA_CERTS=secured/certs/ca.crt
		node watch.test.mjs`, base))
}
