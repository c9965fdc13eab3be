package serve

import (
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// switchValue hides from pflag's usage that a value is a boolean one.
type switchValue struct{ pflag.Value }

// ShortenSwitches makes the help of a command, and of those below it, list a boolean flag by its name alone. pflag would
// append "[=true|false]" to each, which widens the column and breaks the scripts that read the help.
func ShortenSwitches(root *cobra.Command) {
	usage := root.UsageFunc()
	root.SetUsageFunc(func(c *cobra.Command) error {
		values := map[*pflag.Flag]pflag.Value{}
		hide := func(f *pflag.Flag) {
			if f.Value.Type() == "bool" {
				values[f], f.Value = f.Value, switchValue{f.Value}
			}
		}
		c.LocalFlags().VisitAll(hide)
		c.InheritedFlags().VisitAll(hide)
		defer func() {
			for f, value := range values {
				f.Value = value
			}
		}()
		return usage(c)
	})
}
