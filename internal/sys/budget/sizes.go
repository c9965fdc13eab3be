package budget

const mib = 1 << 20

// MinMemory is the lowest memory limit that an operator may set. An empty member takes a third of it.
const MinMemory = 128 * mib

// Sizes are the limits of a member's buffers and reserves, in bytes. Each is a fraction of the memory limit or
// of the disk, up to a maximum that is also its value without a limit.
type Sizes struct {
	// Retention is the changelog that is kept for watches, and Backlog what may be kept for required sinks.
	Retention, Backlog int64
	// Scripts is the size of the Pool that all running scripts share. It is 0 without a memory limit.
	Scripts int64

	// The memtables and block caches of Pebble. A cache includes the memtables that Pebble charges to it: all three
	// of the store, which is read while a flush is late, and two of the log.
	StoreMemTable, StoreCache int64
	LogMemTable, LogCache     int64
	// RecentLog is the cache of the newest entries of one raft log.
	RecentLog int64

	// DiskLog and MemoryLog are the log that a group applies between two snapshots, by where it keeps the log.
	DiskLog, MemoryLog int64
	// DiskTrailing is the log on disk that stays after a snapshot. A log in memory keeps MemoryLog.
	DiskTrailing int64

	// Reserve is the free space that writes must leave on the disk, besides room for the next snapshots.
	Reserve int64
	// StoreReserve is the free space at which the store stops. It is well below Reserve, so that deletes still
	// reach the store, and below Ballast, so that they do after the ballast was released.
	StoreReserve int64
	// Ballast is room for a start: for flushing the write-ahead logs, and for new ones.
	Ballast int64
}

// SizesFor returns the sizes for a memory limit and the size of a disk. Either may be 0, for no limit.
func SizesFor(memory, disk int64) Sizes {
	s := Sizes{
		Retention:     min(share(memory, 16, 256*mib), share(disk, 32, 256*mib)), // snapshots include it
		Backlog:       min(share(memory, 8, 512*mib), share(disk, 16, 512*mib)),  // this too
		Scripts:       memory / 32,
		StoreMemTable: min(share(memory, 64, 64*mib), share(disk, 64, 64*mib)),
		LogMemTable:   min(share(memory, 128, 32*mib), share(disk, 128, 32*mib)),
		RecentLog:     share(memory, 128, 8*mib),
		DiskLog:       share(disk, 32, 64*mib),
		MemoryLog:     share(memory, 32, 64*mib),
		DiskTrailing:  share(disk, 32, 512*mib),
		Reserve:       share(disk, 4, 512*mib),
		StoreReserve:  share(disk, 32, 128*mib),
		Ballast:       share(disk, 16, 256*mib),
	}
	s.StoreCache = 3*s.StoreMemTable + share(memory, 64, 64*mib)
	s.LogCache = 2*s.LogMemTable + share(memory, 512, 8*mib)
	return s
}

// share returns whole/divisor, kept between 1 MiB and most. It returns most if there is no limit.
func share(whole, divisor, most int64) int64 {
	if whole <= 0 {
		return most
	}
	return min(max(whole/divisor, mib), most)
}

// OffHeap returns the memory that Pebble takes outside the Go heap in a member with a data directory: both caches,
// and one more memtable of the log while a flush is late. That counts twice, because the C allocator keeps about as much
// again in freed blocks. It is 0 in a build without cgo.
func (s *Sizes) OffHeap() int64 {
	if !usesCgo {
		return 0
	}
	return 2 * (s.StoreCache + s.LogCache + s.LogMemTable)
}
