package labtest

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab"
	"github.com/spacegrid/spacegrid/internal/sys/process"
)

// StartSeaweed starts SeaweedFS on loopback until the test ends, and returns the address of its port for buckets. It does not wait for
// that to answer. Each access key has the secret key, and all rights.
func StartSeaweed(t testing.TB, program, secretKey string, accessKeys ...string) (string, *process.Process) {
	t.Helper()
	dir, identities := t.TempDir(), make([]string, len(accessKeys))
	for i, key := range accessKeys {
		identities[i] = fmt.Sprintf(`{"name":%q,"credentials":[{"accessKey":%[1]q,"secretKey":%q}],"actions":["Admin","Read","Write","List"]}`, key, secretKey)
	}
	users := filepath.Join(dir, "users.json")
	Must(t, os.WriteFile(users, []byte(`{"identities":[`+strings.Join(identities, ",")+`]}`), 0o600))
	command := []string{program, "server", "-ip=127.0.0.1", "-ip.bind=127.0.0.1", "-dir=" + dir, "-s3", "-s3.config=" + users, "-master.telemetry=false", "-s3.port.iceberg=0"}
	names := []string{"s3.port", "s3.port.grpc", "master.port", "master.port.grpc", "volume.port", "volume.port.grpc", "filer.port", "filer.port.grpc"}
	addrs, err := lab.FreePorts(t.Context(), len(names))
	Must(t, err)
	for i, name := range names {
		_, port, _ := net.SplitHostPort(addrs[i])
		command = append(command, "-"+name+"="+port)
	}
	p, err := process.Start("weed", filepath.Join(dir, "weed.log"), nil, command...)
	Must(t, err)
	t.Cleanup(func() {
		if p.Kill(); t.Failed() {
			t.Log(p.Tail())
		}
	})
	return addrs[0], p
}
