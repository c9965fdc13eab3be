package overview

import (
	"fmt"
	"time"
)

// applyGrace hides a failure that the member's first retry repairs, such as one during an election.
const applyGrace = 5 * time.Second

func applyFailed(v *View, m *Member) Alarm {
	if m.sample == nil || m.sample.ApplyError == "" {
		return Alarm{}
	}
	return Alarm{
		Says:    fmt.Sprintf("%s keeps serving, but its --apply file is not in force: %s.", m.Name, m.sample.ApplyError),
		Do:      "Correct the file or remove the cause; the member retries without a restart. Then check:",
		Command: v.command("doctor"),
		after:   applyGrace,
	}
}
