package integration_test

import (
	"context"
	"sync/atomic"
	"testing"

	"github.com/spacegrid/spacegrid/datapump"
	"github.com/spacegrid/spacegrid/datapump/sinktest"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
)

// counted is an in-memory sink that counts the partition snapshots started for it.
type counted struct {
	*sinktest.Memory
	images atomic.Int64
}

func (c *counted) BeginResync(ctx context.Context, to datapump.Target) (datapump.Resync, error) {
	c.images.Add(1)
	return c.Memory.BeginResync(ctx, to)
}

// TestANewSinkGetsTheArchive: a sink added to a space with a memory limit also gets the archived
// entries, under concurrent writes, with one snapshot per partition. The stores always lag a
// little, and the snapshot waits for them.
func TestANewSinkGetsTheArchive(t *testing.T) {
	t.Parallel()
	sink := &counted{Memory: sinktest.NewMemory()}
	v := openVault(t, func(c *grid.Config) { c.Sinks = map[string]grid.SinkKind{"counted": kind(sink)} })
	v.fill(0, 0, vaultEntries)
	v.settles()
	g := v.members[1]
	v.whileWriting(func() error {
		if err := g.AddSink(v.ctx, grid.SinkDefinition{Name: "late", Kind: "counted", Required: true, Spaces: []string{"vault"}}); err != nil {
			return err
		}
		return g.FlushSink(v.ctx, "late")
	})
	if err := g.FlushSink(v.ctx, "late"); err != nil {
		t.Fatal(err)
	}
	partitions := v.members[0].Partitions()
	if n := sink.images.Load(); n > int64(2*partitions) { // a partition may be led by another member meanwhile
		t.Errorf("%d images were begun for %d partitions", n, partitions)
	}
	got := 0
	for p := range partitions {
		content, _ := sink.Read(space.PartitionID(p))
		for _, entries := range content {
			got += len(entries.ByKey)
		}
	}
	if got != len(v.want) {
		t.Errorf("the sink has %d entries, want %d", got, len(v.want))
	}
}

// TestAllStoresAnew: the stores of all members are replaced at once, under concurrent writes. Each
// needs data from another, so they must keep following changes meanwhile.
func TestAllStoresAnew(t *testing.T) {
	t.Parallel()
	v := openVault(t)
	v.fill(0, 0, vaultEntries)
	v.settles()
	v.whileWriting(func() error {
		if err := v.members[1].ResyncSink(v.ctx, "store"); err != nil {
			return err
		}
		return v.members[1].FlushSink(v.ctx, "store")
	})
	v.settles()
	for i := range v.members {
		v.holds(i)
		v.stop(i)
		v.stores(i)
		if err := v.start(i); err != nil {
			t.Fatal(err)
		}
		v.ready(i)
	}
}

// whileWriting writes new entries until do returns.
func (v *vault) whileWriting(do func() error) {
	v.t.Helper()
	done := make(chan error, 1)
	go func() { done <- do() }()
	for n := vaultEntries; ; n += 10 {
		v.fill(0, n, n+10)
		select {
		case err := <-done:
			if err != nil {
				v.t.Fatal(err)
			}
			return
		default:
		}
	}
}
