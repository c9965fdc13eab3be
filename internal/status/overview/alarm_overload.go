package overview

import (
	"fmt"

	"github.com/spacegrid/spacegrid/internal/sys/admission"
)

var resourceTexts = map[admission.Resource]string{
	admission.CPU:     "Its processors are the limit.",
	admission.Log:     "The raft log is the limit: the disks, or the network between members.",
	admission.Latency: "Its requests wait for a hot key, a slow handler or another member.",
}

func overloaded(v *View, m *Member) Alarm {
	if m.sample == nil || m.sample.Admission == nil || !m.sample.Admission.Overloaded {
		return Alarm{}
	}
	a := m.sample.Admission
	says := fmt.Sprintf("%s gets more requests than it can answer before their callers give up, and refuses the excess without effect.", m.Name)
	if text, known := resourceTexts[a.Resource]; known {
		says += " " + text
	}
	if a.Busiest != "" {
		says += fmt.Sprintf(" The busiest client is %s, with %.0f%% of its time.", a.Busiest, 100*a.BusiestShare)
	}
	return Alarm{
		Says:    says,
		Do:      "Slow that client down or give it a --quota, or give the members more resources. The refusals end by themselves. Then check:",
		Command: v.command("status"),
	}
}
