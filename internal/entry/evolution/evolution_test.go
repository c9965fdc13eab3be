package evolution_test

import (
	"reflect"
	"strings"
	"testing"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/entry/evolution"
)

type (
	place struct {
		Row  int `grid:"row"`
		Seat int `grid:"seat"`
	}
	row struct {
		Row int `grid:"row"`
	}
	first struct {
		Buyer  string  `grid:"buyer"`
		Places []place `grid:"places"`
	}
	renamed struct {
		Buyer  string  `grid:"customer,was=buyer"`
		Places []place `grid:"places"`
		Note   string  `grid:"note"`
	}
	finished struct {
		Buyer  string  `grid:"customer"`
		Places []place `grid:"places"`
		Note   string  `grid:"note"`
	}
	narrowed struct {
		Buyer  string `grid:"buyer"`
		Places []row  `grid:"places"`
	}
	declared struct {
		_      struct{} `grid:",removed=buyer,removed=places.seat"`
		Places []row    `grid:"places"`
	}
)

// A field is lost unless the next version stores it under a name that the space takes for the same, or declares its removal.
func TestLost(t *testing.T) {
	t.Parallel()
	recorded := []space.Alias{{Name: "customer", Stored: "buyer"}}
	for _, c := range []struct {
		from, to any
		aliases  []space.Alias
		want     string
	}{
		{first{}, first{}, nil, ""},
		{first{}, renamed{}, nil, ""},
		{first{}, finished{}, nil, "was=buyer"},
		{renamed{}, finished{}, recorded, ""},
		{renamed{}, finished{}, nil, "keep the option was=buyer"},
		{renamed{}, first{}, recorded, "removed=note"},
		{finished{}, renamed{}, nil, ""},
		{first{}, narrowed{}, nil, "removed=places.seat"},
		{first{}, declared{}, nil, ""},
	} {
		var from, to evolution.Report
		from.Add("holds", reflect.TypeOf(c.from))
		to.Add("holds", reflect.TypeOf(c.to))
		lost := evolution.Lost(&from, &to, func(name string) *space.Definition { return &space.Definition{Name: name, Aliases: c.aliases} })
		if len(lost) != min(len(c.want), 1) || !strings.Contains(strings.Join(lost, ""), c.want) {
			t.Errorf("%T to %T with %v: %q, want %q", c.from, c.to, c.aliases, lost, c.want)
		}
	}
}
