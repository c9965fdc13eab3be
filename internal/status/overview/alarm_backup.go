package overview

import (
	"fmt"
	"time"
)

// backupPatience is how long a scheduled backup may have a problem before it raises an alarm. It covers the
// move to another host, and a short outage of the storage.
const backupPatience = 30 * time.Second

// BackupProblem is why a scheduled backup does not cover the latest writes.
type BackupProblem struct {
	Name    string `json:"name"`
	Problem string `json:"problem"`
	Do      string `json:"do"`
	Command string `json:"command"` // the arguments of spacegrid
}

// backupsOld reports overdue copies of stores, and scheduled backups that have a problem.
func backupsOld(v *View, raise func(Alarm)) {
	eachMember(backupOld)(v, raise)
	raised := map[string]bool{}
	for i := range v.Members {
		sample := v.Members[i].sample
		if sample == nil {
			continue
		}
		for _, b := range sample.Backups {
			if !raised[b.Name] {
				raised[b.Name] = true
				raise(Alarm{
					after: backupPatience, Where: "backup " + b.Name, Says: fmt.Sprintf("Backup %s %s.", b.Name, b.Problem),
					Do: b.Do, Command: v.command(b.Command),
				})
			}
		}
	}
}
