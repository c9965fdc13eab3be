package control

import "github.com/spacegrid/spacegrid/grid/space"

// PartitionOf returns the partition that holds a key of a space. The cluster must be formed.
func (s *State) PartitionOf(id space.ID, key []byte) space.PartitionID {
	if home, together := s.Home(id); together {
		return home
	}
	return space.PartitionOf(key, len(s.Table))
}

// Home returns the only partition of a space that is [space.Definition.Together], and false for any other space.
func (s *State) Home(id space.ID) (space.PartitionID, bool) {
	if s.together == nil {
		return 0, false
	}
	slot, ok := s.together[id]
	return space.PartitionOfSlot(slot, len(s.Table)), ok
}

// togetherSlots returns the slots of the spaces that are Together, or nil if there are none.
func togetherSlots(defs []space.Definition) (slots map[space.ID]uint16) {
	for i := range defs {
		if d := &defs[i]; d.Together {
			if slots == nil {
				slots = map[space.ID]uint16{}
			}
			slots[d.ID] = space.Slot([]byte(d.Name))
		}
	}
	return slots
}

// SetUpDefault gives the only space of a first state the settings that need a level, which the commands of
// [FirstState] cannot have.
func SetUpDefault(first *State, together bool) {
	if first.Level >= space.LevelStructures {
		first.Spaces[0].LargeHashes, first.Spaces[0].Together = true, together
		first.setSpaces(first.Spaces)
	}
}
