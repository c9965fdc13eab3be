package jobstate

import "github.com/spacegrid/spacegrid/grid/space"

// Obstacle is a setting of a space that keeps it from being a reliable queue.
type Obstacle struct {
	// Says completes the sentence "Queue NAME …", and Do is a sentence with the remedy.
	Says string `json:"says"`
	Do   string `json:"do"`
	// Flags are those of spacegrid space alter that remove the obstacle, if there are any.
	Flags string `json:"flags,omitempty"`
	// Stops says that no job can be claimed. Otherwise jobs run, but may be lost.
	Stops bool `json:"stops"`
}

// ObstacleOf returns the obstacle of a space, or nil if it has none.
func ObstacleOf(def *space.Definition) *Obstacle {
	switch {
	case def.Source.ReadOnly:
		return &Obstacle{
			Says: "cannot run its jobs: a database owns the space (owner: database), so workers may not claim its entries",
			Do:   "Give the table owner: grid in its reader, or write the jobs to a space of their own.", Stops: true,
		}
	case def.Archives():
		return &Obstacle{
			Says: "cannot run its jobs: the space has a memory limit, and workers cannot claim from a space that archives entries",
			Do:   "Remove the limit, or keep it with the policy noeviction. No job is lost meanwhile.", Flags: "--memory-limit 0", Stops: true,
		}
	case def.MemoryLimit > 0 && def.Evict.Deletes():
		return &Obstacle{
			Says: "can lose jobs: at its memory limit, the eviction policy " + def.Evict.String() + " deletes jobs that have not run",
			Do:   "Use the policy noeviction, which refuses new jobs at the limit, or remove the limit.", Flags: "--evict noeviction",
		}
	}
	return nil
}

// Missing returns the obstacle of a queue that has been dropped while a unit works on it.
func Missing() *Obstacle {
	return &Obstacle{
		Says: "does not exist any more, so its workers have no jobs to run",
		Do:   "Create the space again, or restart the unit, which creates it.", Stops: true,
	}
}
