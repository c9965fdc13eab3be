package integration_test

import (
	"bytes"
	"encoding/base64"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/internal/network/cert"
	"github.com/spacegrid/spacegrid/internal/proof/accesstest"
)

// The gossip key is changed member by member, and all of them stay alive in each other's view. Afterwards a
// member with only the new key can join.
func TestGossipKeyChangesWithoutAnOutage(t *testing.T) {
	root := t.TempDir()
	ownDirectory := gridtest.WithConfig(func(c *grid.Config) {
		accesstest.Must(t, cert.NewAuthority(filepath.Join(root, "m1")))
		for _, name := range []string{"m2", "m3"} {
			accesstest.Must(t, os.CopyFS(filepath.Join(root, name), os.DirFS(filepath.Join(root, "m1"))))
		}
		c.Partitions, c.Tune = 1, func(n *cluster.NodeConfig) {
			n.Security = &cluster.Security{Certs: filepath.Join(root, string(n.Name))}
		}
		c.Security = &grid.Security{}
	})
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		old, err := os.ReadFile(filepath.Join(root, "m1", "gossip.key"))
		accesstest.Must(t, err)
		fresh := base64.StdEncoding.AppendEncode(nil, bytes.Repeat([]byte{7}, 32))
		install := func(member int, keys ...[]byte) {
			accesstest.Must(t, os.WriteFile(filepath.Join(root, c.Name(member), "gossip.key"), slices.Concat(keys...), 0o600))
		}
		const noticed = 4 * time.Second // the files are read, and a member that cannot be heard is suspected
		alive := func(member int) int {
			members, err := c.Member(member).Node().Inspect(t.Context(), "members")
			accesstest.Must(t, err)
			return bytes.Count(members, []byte(`"gossip":"alive"`))
		}
		for step, keys := range [][][]byte{{old, fresh}, {fresh, old}, {fresh}} {
			for member := range 3 {
				install(member, keys...)
				time.Sleep(noticed)
				if seen := alive(0) + alive(1) + alive(2); seen != 9 {
					t.Fatalf("after step %d on %s, %d of 9 are seen alive", step+1, c.Name(member), seen)
				}
			}
		}
		c.Kill(2)
		c.Start(2)
		c.Ready()
	}, ownDirectory)
}
