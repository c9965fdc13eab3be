package serve

import (
	"fmt"
	"strings"
	"testing"

	"github.com/spacegrid/spacegrid/grid"
)

// In a secured grid, the URL of a backup can name only the variables, files and directories that are set
// aside for it.
func TestBackupsOfASecuredGrid(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("BACKUP_KEY", strings.Repeat("k", 32))
	t.Setenv("OTHER_KEY", strings.Repeat("k", 32))
	var p Process
	p.Config.Dir, p.Config.Security = dir, &grid.Security{}
	if _, err := p.hostBackups(nil).Open("file://" + dir); !strings.Contains(fmt.Sprint(err), "--backup-dir") {
		t.Errorf("without --backup-dir: %v", err)
	}
	p.backups.dir = dir + "/backups"
	for url, want := range map[string]string{
		"/backups/shop?encryption-key=env:BACKUP_KEY":                "<nil>",
		"/backups/shop?encryption-key=env:OTHER_KEY":                 "begin with BACKUP_",
		"/backups/shop?encryption-key=file:" + dir + "/certs/ca.key": "--secrets-dir",
		"/backups-not": "--backup-dir",
	} {
		if _, err := p.hostBackups(nil).Open("file://" + dir + url); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: %v, want %q", url, err, want)
		}
	}
}
