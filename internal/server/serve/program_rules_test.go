package serve

import (
	"strings"
	"testing"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/processingunit"
)

// --print-rules prints the rules of all units once, needs no grid, and prints nothing if a rule is impossible.
func TestPrintRules(t *testing.T) {
	shop, mail := processingunit.New("shop"), processingunit.New("mail")
	processingunit.Service[string, string]{Unit: "mail", Name: "send"}.From(shop)
	processingunit.RateLimit(mail, "sends", grid.Rate{})
	run := func() (string, error) {
		var out strings.Builder
		c := (&Program{Units: []*processingunit.Unit{shop, mail}}).Command()
		c.SetArgs([]string{"--print-rules"})
		c.SetOut(&out)
		err := c.ExecuteContext(t.Context())
		return out.String(), err
	}
	if got, err := run(); err != nil || got != "call:mail\ncall:shop\nrun:mail\nrun:shop\nwrite:spacegrid.rates:mail/*\n" {
		t.Errorf("%q, %v", got, err)
	}
	processingunit.Structure(mail, grid.ListOf[string], "default", "out box")
	if got, err := run(); got != "" || err == nil || !strings.Contains(err.Error(), "out box") {
		t.Errorf("%q, %v", got, err)
	}
}
