package budget

// Level says how near a member is to the limit of a resource. The numbers cross the wire.
type Level uint8

// The levels, in rising order.
const (
	Normal   Level = 0
	High     Level = 1 // an alarm is raised
	Full     Level = 2 // writes that grow the data are refused
	Critical Level = 3 // so are those that only replace data
)

// The marks of memory, in percent of the limit.
const (
	highPercent     = 70
	resumePercent   = 77
	fullPercent     = 80
	criticalPercent = 87
	// CollectorPercent is what the garbage collector is to stay within. The rest is for what Go does not count:
	// the program's code, and the kernel's buffers.
	CollectorPercent = 90
)

// MemoryLevel returns the level of a process that needs so many bytes, after it had the level was. It stays Full a
// little below that mark (hysteresis), so that refusals do not start and stop with every sample. A limit of 0 is none.
func MemoryLevel(limit, needed int64, was Level) Level {
	switch percent := limit / 100; {
	case limit <= 0:
		return Normal
	case needed >= percent*criticalPercent:
		return Critical
	case needed >= percent*fullPercent, was >= Full && needed >= percent*resumePercent:
		return Full
	case needed >= percent*highPercent:
		return High
	}
	return Normal
}

// MemoryLevelWithPending is MemoryLevel for a process that also holds so many bytes of acknowledged writes to eventual
// spaces. Committing them copies them into a partition and a view, and stops at Critical. So that room counts as used
// up to the level Full. Otherwise they could take the process to Critical, and then stay pending for ever.
func MemoryLevelWithPending(limit, needed, pending int64, was Level) Level {
	const copies = 2
	return max(MemoryLevel(limit, needed, was), min(MemoryLevel(limit, needed+copies*pending, was), Full))
}

// Disk is the state of a member's file system, in bytes.
type Disk struct {
	Free int64
	// Reserve is Sizes.Reserve, and Snapshots the room that the next snapshots will take.
	Reserve, Snapshots int64
}

// Mark returns the free space below which the disk is Full.
func (d Disk) Mark() int64 { return d.Reserve + d.Snapshots }

// HoldsBacklog reports whether the disk stays at Normal with a backlog of sinks of so many bytes. Every snapshot contains the
// backlog, and several are kept, so a backlog goes on taking space after it has stopped growing. Four times its size covers
// the snapshots that do not have all of it yet, and the log between them.
func (d Disk) HoldsBacklog(bytes int64) bool { return d.Free-d.Mark()-d.Reserve/2 >= 4*bytes }

// Level returns the disk's level after it had the level was, with hysteresis as in MemoryLevel.
func (d Disk) Level(was Level) Level {
	switch spare := d.Free - d.Mark(); {
	case spare < -d.Reserve/2:
		return Critical
	case spare < 0, was >= Full && spare < d.Reserve/8:
		return Full
	case spare < d.Reserve/2:
		return High
	}
	return Normal
}
