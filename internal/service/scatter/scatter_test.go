package scatter

import (
	"reflect"
	"testing"

	"github.com/spacegrid/spacegrid/grid/space"
)

// No input crashes a decoder, and what it accepts survives a round trip.
func FuzzMessages(f *testing.F) {
	f.Add((&Request{Partitions: []space.PartitionID{1, 300}, Each: true, Merge: [][]byte{{1}, {2, 3}}}).Append(nil))
	f.Add((&Answer{Results: []Result{{[]space.PartitionID{7}, []byte{1}}}}).Append(nil))
	f.Fuzz(func(t *testing.T, b []byte) {
		if q, err := ParseRequest(b); err == nil {
			if again, err := ParseRequest(q.Append(nil)); err != nil || !reflect.DeepEqual(again, q) {
				t.Errorf("%+v became %+v, %v", q, again, err)
			}
		}
		if a, err := ParseAnswer(b); err == nil {
			if again, err := ParseAnswer(a.Append(nil)); err != nil || !reflect.DeepEqual(again, a) {
				t.Errorf("%+v became %+v, %v", a, again, err)
			}
		}
	})
}

// Every partition gets a key that is routed to it.
func TestPartKeysReachEveryPartition(t *testing.T) {
	for _, n := range []int{1, 7, 64, space.MaxPartitions} {
		for p, key := range PartKeys(n) {
			if int(space.PartitionOf(key, n)) != p || !IsPartKey(key) {
				t.Fatalf("of %d partitions, %d has the key %q", n, p, key)
			}
		}
	}
}
