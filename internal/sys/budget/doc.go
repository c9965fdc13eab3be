// Package budget divides a member's memory limit and its disk among its parts, and says how near the
// member is to either limit.
//
// [SizesFor], [MemoryLevel] and [Disk.Level] are pure. [Needed] measures the process. A [Pool] bounds the memory
// that concurrent requests take together. What a member does at each [Level] is up to package cluster.
package budget
