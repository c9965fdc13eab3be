//go:build proof && !race

package sim_test

import "time"

// The usual runs: with disks of which half or nothing of what was not synced
// remains, and in memory. Seed 15 has one group, and the others several.
var usualSeeds = []uint64{5, 15, 4}

const usualLength = time.Minute // as long as they are
