package control

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"

	"github.com/spacegrid/spacegrid/grid/internal/codec"
	"github.com/spacegrid/spacegrid/grid/space"
)

const (
	kindSetBackups commandKind = 117
	fieldBackups   uint64      = 64

	maxBackupsBytes = 64 << 10
	// MaxSettingsBytes limits the result of State.Settings.
	MaxSettingsBytes = 4 * maxBackupsBytes
)

// SetBackups replaces the definitions of the scheduled backups, if they still have the digest Before.
// Text is JSON that this package does not look into. From space.LevelOperations on.
type SetBackups struct {
	Before [sha256.Size]byte
	Text   string
}

// Backups returns the text of the last SetBackups, or "". Applications do not need it.
func (s *State) Backups() string { return s.backups }

// WithBackups returns a copy of s with another text about scheduled backups.
func WithBackups(s *State, text string) *State {
	next := *s
	next.backups = text
	return &next
}

func (*SetBackups) kind() commandKind { return kindSetBackups }

func (c *SetBackups) encode(e *codec.Encoder) {
	e.B = append(e.B, c.Before[:]...)
	e.String(c.Text)
}

func decodeSetBackups(d *codec.Decoder) *SetBackups {
	c := &SetBackups{}
	d.Fixed(c.Before[:])
	c.Text = d.String(maxBackupsBytes)
	return c
}

func (c *SetBackups) apply(d *draft) Reply {
	switch {
	case d.Level < space.LevelOperations:
		return refuse(CodeLevel, "scheduled backups need level %d, and the grid is at %d", space.LevelOperations, d.Level)
	case c.Text == d.backups:
	case c.Before != sha256.Sum256([]byte(d.backups)):
		return refuse(CodeConflict, "the backups")
	default:
		d.backups, d.changed = c.Text, true
	}
	return Reply{}
}

// storedSettings are the settings that outlive the control group, in stores and backups. Those that
// depend on the members, such as a fixed number of groups, are left out.
type storedSettings struct {
	Backups   string `json:"backups,omitempty"`
	KeyEvents string `json:"key_events,omitempty"`
	Manual    bool   `json:"manual,omitempty"`
	Pace      Pace   `json:"pace,omitzero"`
	PreferOne bool   `json:"prefer_one_group,omitempty"`

	Fewest bool         `json:"fewest_groups,omitempty"`
	Spread storedSpread `json:"spread,omitzero"`

	MemoryOnly bool `json:"memory_groups,omitempty"`
}

// Settings returns what a cold start or a restore brings back beside spaces, sinks, readers and users, as
// JSON. It is "" if all are zero, and below space.LevelOperations. Applications do not need it.
func (s *State) Settings() string {
	stored := storedSettings{Backups: s.backups, KeyEvents: s.keyEvents, Manual: s.scale.Manual, Pace: s.scale.pace, PreferOne: s.scale.preferOne}
	stored.Fewest, stored.Spread, stored.MemoryOnly = s.scale.fewest, s.spread(), s.scale.memoryOnly
	if s.Level < space.LevelOperations || stored == (storedSettings{}) {
		return ""
	}
	return stored.text()
}

// DefaultSettings returns the settings of a new grid, as opposed to a cold start, for WithSettings. groups
// is its founder's setting: a fixed number, or a policy such as [GroupsFewest].
func DefaultSettings(groups int) string {
	memoryOnly := groups >= GroupsForMemory
	return storedSettings{PreferOne: groups != GroupsAuto, Fewest: memoryOnly || groups == GroupsFewest, MemoryOnly: memoryOnly}.text()
}

func (stored storedSettings) text() string {
	b, err := json.Marshal(stored) //nolint:musttag // the names of Pace's fields are released, and so fixed
	if err != nil {
		panic(err) // it has only strings and numbers
	}
	return string(b)
}

// WithSettings returns a copy of a [FirstState] with the settings that State.Settings has returned. The
// cluster starts with the groups that their policy calls for.
func WithSettings(s *State, text string) (*State, error) {
	if text == "" {
		return s, nil
	}
	var stored storedSettings
	if err := json.Unmarshal([]byte(text), &stored); err != nil { //nolint:musttag // as in text
		return nil, fmt.Errorf("cluster: the settings in the stores do not read: %w", err)
	}
	next := *s
	next.backups, next.keyEvents, next.scale.Manual, next.scale.pace = stored.Backups, stored.KeyEvents, stored.Manual, stored.Pace
	next.scale.preferOne = stored.PreferOne && s.Level >= space.LevelOnePhase
	next.scale.fewest = stored.Fewest && s.Level >= space.LevelGroups
	next.scale.memoryOnly = stored.MemoryOnly && next.scale.fewest && s.Level >= space.LevelIndexChecks
	switch {
	case KeepsFewestGroups(&next):
		next.placeGroups(next.firstGroups(stored.Spread), len(s.Table), s.Groups[0].Durability)
	case PrefersOneGroup(&next) && WantedGroups(&next) == 1:
		next.placeGroups(1, len(s.Table), s.Groups[0].Durability)
	}
	return &next, nil
}
