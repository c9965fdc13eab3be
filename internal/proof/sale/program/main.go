// Command program is a member or a worker with the unit of package sale. It makes a release that lacks
// spacegrid bench scale measurable, with that command's --against.
package main

import (
	"os"
	"slices"

	"github.com/spacegrid/spacegrid/internal/proof/sale"
	"github.com/spacegrid/spacegrid/member"
)

func main() {
	// The benchmark starts this program as it starts spacegrid, with the name of a subcommand.
	if len(os.Args) > 2 && os.Args[1] == "bench" && os.Args[2] == sale.Name {
		os.Args = slices.Delete(os.Args, 1, 3)
	}
	member.Main(sale.Unit())
}
