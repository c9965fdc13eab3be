package membership

import (
	"encoding/hex"
	"strings"
	"testing"

	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/space"
)

// At the first level, a member encodes its store's metadata as version 0.1.0-dev did. That version
// wrote the control state and the response used here.
func TestStoredGridOfTheFirstRelease(t *testing.T) {
	const (
		state = "736763746c01000000ec0700000000000000000000000000000003010303036d303001000d31302e302e302e303a373338310000000101" +
			"036d303101000d31302e302e302e313a373338310000000101036d303201000d31302e302e302e323a373338310000000101011d010173" +
			"810269648080c58bc6d10101010169010166000000000000000a0102010573746f726501020270670102030101010103036d3031010203" +
			"6d30300102036d30320102000000000201010103036d30320102036d30310102036d30300102000000000301010103036d30300102036d" +
			"30310102036d30320102000000008002560155025503000000009ceb9c4d"
		want = "0100000000000000000000000000000007026d3102026d31026d3202011d010173810269648080c58bc6d1010101016901016600000000" +
			"0000000a0302010573746f72650102027067010101050000000000000000000000000000000802c601000104"
	)
	c := control.NewControl()
	if err := c.Restore(hex.NewDecoder(strings.NewReader(state))); err != nil {
		t.Fatal(err)
	}
	got := encodeStored(&StoredGrid{
		Cluster: control.ClusterID{1}, Version: 7, Owner: "m1", Members: []control.MemberID{"m1", "m2"}, Count: 2, Begun: true,
		Spaces: c.State().Spaces, LastSpace: 3, Sinks: c.State().Sinks,
		Partitions: []StoredPartition{{ID: 1, Position: space.Position{History: space.History{5}, Seq: 8}, Epoch: 2, Clock: 99, Unfinished: 4}},
	})
	if hex.EncodeToString(got) != want {
		t.Errorf("%x, was\n%s", got, want)
	}
}
