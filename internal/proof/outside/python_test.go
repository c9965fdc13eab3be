//go:build proof

package outside

import (
	"flag"
	"os"
	"path/filepath"
	"testing"

	"github.com/spacegrid/spacegrid/internal/proof/programtest"
)

const pythonGenerator = "openapi-python-client==0.29.1"

var python = flag.Bool("python", false, "generate a Python client, which installs the generator from PyPI")

// A stock generator makes a Python client from /openapi.json, which calls a method with typed arguments.
func TestPythonClient(t *testing.T) {
	if !*python {
		t.Skip("run it with make openapi-python")
	}
	programtest.Need(t, "python3")
	root, err := filepath.Abs("../../..")
	must(t, err)
	m := &machine{root: root, env: append(os.Environ(), "CHECKOUT="+root)}
	t.Log(m.run(t, t.TempDir(), withPorts(stopJobs+`
		tools=$CHECKOUT/bin/openapi-python
		[ -d "$tools" ] || python3 -m venv "$tools"
		PATH=$tools/bin:$PATH
		pip install --quiet `+pythonGenerator+`
		go build -C "$CHECKOUT" -o "$PWD/" ./`+starterDir+`
		./starter --database none --port-base 7400 --app 127.0.0.1:7404 --log-level error &
		curl -fs --retry 60 --retry-delay 1 --retry-connrefused http://127.0.0.1:7404/readyz

		openapi-python-client generate --url http://127.0.0.1:7401/openapi.json --meta none --output-path spacegrid_client
		PYTHONPATH=. python "$CHECKOUT/internal/proof/outside/testdata/order.py" http://127.0.0.1:7401`, portBase(t))))
}
