package readers

import (
	"testing"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/connect/source"
)

// Below level 25 a reader may have only tables without routing.
func TestRoutingNeedsItsLevel(t *testing.T) {
	tables := []source.Table{{Name: "items"}, {Name: "orders", Routing: "store"}}
	if checkRoutingLevel(tables, space.LevelColumns) == nil {
		t.Error("a routed table is accepted below its level")
	}
	if checkRoutingLevel(tables[:1], space.LevelColumns) != nil || checkRoutingLevel(tables, space.LevelIndexChecks) != nil {
		t.Error("a table is refused at its level")
	}
}
