package store

import (
	"math/rand/v2"
	"strconv"
	"testing"
	"testing/synctest"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/spacegrid/spacegrid/grid/space"
)

// Partitions that arrive whole, while all others change a little, are seldom written again.
func TestArrivalsAreSeldomWrittenAgain(t *testing.T) {
	const partitions, rows, valueBytes = 48, 128, 4 << 10
	again := func(apart bool) (times float64) {
		synctest.Test(t, func(t *testing.T) {
			s, err := Open(Config{Dir: "/store", FS: vfs.NewMem(), Partitions: partitions, MemTableBytes: 1 << 20, ReserveBytes: -1})
			if err != nil {
				t.Fatal(err)
			}
			noise := rand.NewChaCha8([32]byte{})
			put := func(p, key, size int) {
				row := Row{Value: make([]byte, size)}
				_, _ = noise.Read(row.Value) // it never fails
				if err := s.UpdateSoon(func(tx *Tx) error { return tx.Put(space.PartitionID(p), 1, 1, []byte(strconv.Itoa(key)), &row) }); err != nil {
					t.Fatal(err)
				}
			}
			order := rand.New(noise).Perm(partitions)
			for i, p := range order {
				if apart {
					s.KeepApart(space.PartitionID(p))
				}
				for key := range rows {
					put(p, key, valueBytes)
					put(order[key%(i+1)], rows+i, 16)
				}
				synctest.Wait()
			}
			all := s.db.Metrics().Total()
			times = float64(all.TableBytesCompacted) / (partitions * rows * valueBytes)
			if err := s.Close(); err != nil {
				t.Fatal(err)
			}
		})
		return times
	}
	if with, without := again(true), again(false); with > without/2 {
		t.Errorf("each row was written again %.2f times, and %.2f times without spans", with, without)
	}
}
