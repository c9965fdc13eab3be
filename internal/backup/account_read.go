package backup

import (
	"encoding/json"
	"fmt"

	"github.com/spacegrid/spacegrid/grid/space"
)

// Spaces returns the definitions of the spaces. The caller must not change them.
func (a *Account) Spaces() []space.Definition { return a.spaces }

// Users returns the users and tokens as package access encodes them, or "" for an open grid.
func (a *Account) Users() string { return a.known.Access }

// Configuration returns the sinks, readers, backups and settings by names such as "sink orders". Each value is good
// only for comparisons. It leaves out pauses and the seal, which a promotion changes.
func (a *Account) Configuration() map[string]string {
	all := map[string]string{}
	for kind, text := range map[string][]byte{"sink": a.fields["sinks"], "reader": a.fields["readers"], "backup": []byte(a.Backups())} {
		var list []jsonObject
		_ = json.Unmarshal(text, &list) // the list may be absent
		for _, x := range list {
			var name string
			if json.Unmarshal(x["name"], &name) == nil && name != "" {
				delete(x, "paused")
				delete(x, "seal")
				all[kind+" "+name] = fmt.Sprintf("%s", x)
			}
		}
	}
	var settings jsonObject
	_ = json.Unmarshal([]byte(a.known.Settings), &settings) // likewise
	delete(settings, "backups")
	for name, value := range settings {
		all["setting "+name] = string(value)
	}
	return all
}
