package schedule

import (
	"encoding/json"

	"github.com/spacegrid/spacegrid/internal/backup"
)

// Settings is what a grid's control state has about backups.
//
// Its text is a JSON list of definitions. If anything is pending, a last element without a name has that. So it needs no
// level of its own, and a backup of any level can be restored with it.
type Settings struct {
	Backups []Definition
	Pending backup.Pending
}

// listed is an element of the text.
type listed struct {
	Definition

	Pending *backup.Pending `json:"pending,omitempty"`
}

// ParseSettings reads what Settings.Text has returned. Only members write that, so other text counts as empty.
func ParseSettings(text string) (s Settings) {
	var list []listed
	if text == "" || json.Unmarshal([]byte(text), &list) != nil {
		return s
	}
	for i := range list {
		if x := &list[i]; x.Name != "" {
			s.Backups = append(s.Backups, x.Definition)
		} else if x.Pending != nil {
			s.Pending = *x.Pending
		}
	}
	return s
}

// Text encodes the settings. It is "" if they are empty.
func (s *Settings) Text() (string, error) {
	var list []listed
	for _, d := range s.Backups {
		list = append(list, listed{Definition: d})
	}
	if !s.Pending.IsEmpty() {
		list = append(list, listed{Definition{Paused: true}, &s.Pending})
	}
	if len(list) == 0 {
		return "", nil
	}
	b, err := json.Marshal(list)
	return string(b), err
}
