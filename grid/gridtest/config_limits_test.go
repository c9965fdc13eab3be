package gridtest_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/spacegrid/spacegrid/grid"
)

// Open rejects settings with which the cluster would never form, and names the field.
func TestOpenChecksLimits(t *testing.T) {
	for field, c := range map[string]grid.Config{"Copies": {Copies: 6}, "Groups": {Groups: 9}, "Partitions": {Partitions: 4097}, "Expect": {Expect: 257}} {
		c.Early = true
		g, err := grid.Open(t.Context(), c)
		if err == nil {
			g.Close()
		}
		if !errors.Is(err, grid.ErrInvalid) || !strings.Contains(fmt.Sprint(err), "Config."+field) {
			t.Errorf("%s: %v", field, err)
		}
	}
}
