package backup

import (
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/spacegrid/spacegrid/grid/space"
)

// Account is a grid's metadata, the record store.MetaCluster. It edits the few fields that a restore changes,
// and passes the others on as they are.
type Account struct {
	fields jsonObject
	known  struct {
		Members    []string     `json:"members"`
		Partitions int          `json:"partitions"`
		LastSpace  space.ID     `json:"last_space"`
		Spaces     [][]byte     `json:"spaces"`
		Sinks      []jsonObject `json:"sinks"`
		Access     string       `json:"access"`
		Settings   string       `json:"settings"`
		Readers    []struct {
			Number uint64       `json:"number"`
			Sink   space.SinkID `json:"sink"`
		} `json:"readers"`
	}
	spaces []space.Definition
}

// jsonObject is an object whose fields are kept unread.
type jsonObject map[string]json.RawMessage

func (o jsonObject) set(name string, value any) {
	var err error
	if o[name], err = json.Marshal(value); err != nil {
		panic(err) // values are strings, numbers and JSON that has been read
	}
}

// ParseAccount reads an account. It fails with ErrDamaged.
func ParseAccount(b []byte) (*Account, error) {
	a := &Account{}
	if json.Unmarshal(b, &a.fields) != nil || a.fields == nil || json.Unmarshal(b, &a.known) != nil {
		return nil, damaged("the grid's metadata does not read")
	}
	for _, encoded := range a.known.Spaces {
		def, err := space.DecodeDefinition(encoded)
		if err != nil {
			return nil, damaged("a definition does not read")
		}
		a.spaces = append(a.spaces, def)
	}
	return a, nil
}

// Partitions returns the number of partitions.
func (a *Account) Partitions() int { return a.known.Partitions }

// Secured reports whether the grid has users.
func (a *Account) Secured() bool { return a.known.Access != "" }

// SpaceIDs returns the IDs of the spaces.
func (a *Account) SpaceIDs() []space.ID {
	ids := make([]space.ID, len(a.spaces))
	for i := range ids {
		ids[i] = a.spaces[i].ID
	}
	return ids
}

// Dropped returns a test for the spaces that have been dropped so far. IDs are given in order, and never again.
func (a *Account) Dropped() func(space.ID) bool {
	last, ids := a.known.LastSpace, slices.Sorted(slices.Values(a.SpaceIDs()))
	return func(id space.ID) bool {
		_, exists := slices.BinarySearch(ids, id)
		return !exists && id <= last
	}
}

// Apply creates, alters or drops a space, as a change of one partition says. The changes of different
// partitions may come in any order.
func (a *Account) Apply(c *space.Change) error {
	exists := slices.ContainsFunc(a.spaces, func(d space.Definition) bool { return d.ID == c.Space })
	if c.Op == space.Dropped {
		a.spaces = slices.DeleteFunc(a.spaces, func(d space.Definition) bool { return d.ID == c.Space })
	} else if exists || c.Space > a.known.LastSpace {
		def, err := space.DecodeDefinition(c.Value)
		if err != nil {
			return damaged("a definition does not read")
		}
		a.spaces = append(slices.DeleteFunc(a.spaces, func(d space.Definition) bool { return d.Name == def.Name }), def)
	}
	a.known.LastSpace = max(a.known.LastSpace, c.Space)
	return nil
}

// Update replaces everything but the spaces with a newer account.
func (a *Account) Update(b []byte) error {
	newer, err := ParseAccount(b)
	if err != nil {
		return err
	}
	newer.spaces, newer.known.LastSpace = a.spaces, max(a.known.LastSpace, newer.known.LastSpace)
	*a = *newer
	return nil
}

// ForNewCluster returns the account of a cluster that has a new identity and any members. Its sinks, readers
// and backups are paused, so that it does not write where the old cluster does. moment names the backup.
func (a *Account) ForNewCluster(moment string, point Point) ([]byte, error) {
	var id [16]byte
	rand.Read(id[:])
	spaces := make([][]byte, len(a.spaces))
	for i := range spaces {
		spaces[i] = space.AppendDefinition(nil, &a.spaces[i])
	}
	pending := &Pending{Point: point, Sinks: map[space.SinkID]string{}}
	for _, sink := range a.known.Sinks {
		var id space.SinkID
		if sink["kind"] != nil && json.Unmarshal(sink["id"], &id) == nil { // the members' stores have no kind
			sink.set("paused", true)
			pending.Sinks[id] = ""
		}
	}
	for _, r := range a.known.Readers {
		if r.Sink == 0 {
			pending.Readers = append(pending.Readers, r.Number)
		}
	}
	a.fields.set("cluster", hex.EncodeToString(id[:]))
	a.fields.set("spaces", spaces)
	a.fields.set("last_space", a.known.LastSpace)
	a.fields.set("sinks", a.known.Sinks)
	return a.restored("", moment, pending)
}

// restored returns the account for the store of a member, or for any members if member is "". pending may be nil.
func (a *Account) restored(member, moment string, pending *Pending) ([]byte, error) {
	if member == "" {
		delete(a.fields, "members")
	}
	a.fields.set("owner", member)
	a.fields.set("moment", moment)
	if err := a.pauseBackups(pending); err != nil {
		return nil, damaged("the grid's settings do not read")
	}
	b, err := json.Marshal(a.fields)
	if err != nil {
		return nil, fmt.Errorf("backup: %w", err)
	}
	return b, nil
}

// pauseBackups edits the scheduled backups, which are JSON inside the JSON of the settings. Unless pending is nil, it replaces
// what was pending: see schedule.Settings.
func (a *Account) pauseBackups(pending *Pending) error {
	var settings jsonObject
	var text string
	var backups []jsonObject
	if a.known.Settings == "" {
		return nil
	}
	if err := json.Unmarshal([]byte(a.known.Settings), &settings); err != nil || settings["backups"] == nil {
		return err
	}
	if err := json.Unmarshal(settings["backups"], &text); err != nil {
		return err
	}
	if err := json.Unmarshal([]byte(text), &backups); err != nil {
		return err
	}
	if pending != nil {
		backups = slices.DeleteFunc(backups, func(b jsonObject) bool { return b["pending"] != nil })
		if !pending.IsEmpty() {
			backups = append(backups, jsonObject{})
			backups[len(backups)-1].set("pending", pending)
		}
	}
	for _, b := range backups {
		if b != nil {
			b.set("paused", true)
		}
	}
	settings.set("backups", backups)
	settings.set("backups", string(settings["backups"]))
	a.fields.set("settings", settings)
	a.fields.set("settings", string(a.fields["settings"]))
	return nil
}
