package sinkkinds

import (
	"fmt"

	"github.com/spacegrid/spacegrid/grid/space"
)

// RequiredByDefault reports whether a sink is required unless its definition says otherwise.
func RequiredByDefault(kind, config string) bool {
	return Hosted(kind) || UsesExistingTables(kind, config)
}

// CheckLevel refuses settings that older members of a grid at this level could not read.
func CheckLevel(level space.Level, kind, config string) error {
	const remedy = "nothing is changed (finish the upgrade first: spacegrid upgrade finish)"
	switch {
	case level < space.LevelOrigins && Hosted(kind):
		return fmt.Errorf("sinks of kind %s need level %d, since older members cannot feed them; %s", kind, space.LevelOrigins, remedy)
	case level < space.LevelOrigins && UsesExistingTables(kind, config):
		return fmt.Errorf("existing and delete_on need level %d, since older members cannot read them; %s", space.LevelOrigins, remedy)
	case level < space.LevelOrdered && setsOrdered(kind, config):
		return fmt.Errorf("ordered needs level %d, since older members cannot read it; %s", space.LevelOrdered, remedy)
	case level < space.LevelAtomic && SetsForeignRows(kind, config):
		return fmt.Errorf("foreign_rows needs level %d, since older members cannot read it; %s", space.LevelAtomic, remedy)
	}
	return nil
}
