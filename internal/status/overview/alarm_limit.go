package overview

import (
	"fmt"
	"maps"
	"slices"

	"github.com/dustin/go-humanize"
)

// LimitUse is how much of a memory limit is in use, in bytes.
type LimitUse struct {
	Space string `json:"space"`
	// Shared says that the limit is maxmemory, which all Redis databases share. Space is then the first of them.
	Shared bool  `json:"shared,omitempty"`
	Used   int64 `json:"used"`
	Limit  int64 `json:"limit"`
}

// spacesFilling checks both kinds of size at which a space refuses writes: that of its views, and a limit without eviction.
func spacesFilling(v *View, raise func(Alarm)) {
	eachViewed(spaceFilling)(v, raise)
	fullest := map[string]LimitUse{}
	for i := range v.Members {
		if s := v.Members[i].sample; s != nil {
			for _, use := range s.Limited {
				if use.Used*100 >= use.Limit*sizeShare && use.Used > fullest[use.Space].Used {
					fullest[use.Space] = use
				}
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(fullest)) {
		raise(limitFilling(v, fullest[name]))
	}
}

func limitFilling(v *View, use LimitUse) Alarm {
	const rest = "%s of a memory limit of %s, with the policy noeviction: at the limit, writes that grow the data are refused."
	used, limit := humanize.IBytes(uint64(use.Used)), humanize.IBytes(uint64(use.Limit))
	if use.Shared {
		return Alarm{
			Where: "space " + use.Space, Says: fmt.Sprintf("The Redis databases use "+rest, used, limit),
			Do: "Delete keys, or change maxmemory or maxmemory-policy with CONFIG SET. Then check:", Command: v.command("doctor"),
		}
	}
	doubled := 2*max(use.Used, use.Limit) + humanize.MiByte - 1
	return Alarm{
		Where: "space " + use.Space, Says: fmt.Sprintf("Space %s uses "+rest, use.Space, used, limit),
		Do:      "Delete entries, or raise the limit if the members have the memory for it:",
		Command: v.command(fmt.Sprintf("space alter %s --memory-limit %dMiB", shellWord(use.Space), doubled/humanize.MiByte)),
	}
}
