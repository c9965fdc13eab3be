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
	// spaces are those of the log, and lastLogged is the highest ID that it has had. The control state is ahead of the log, and
	// agreed are its spaces as of the last Update.
	spaces, agreed []space.Definition
	lastLogged     space.ID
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
	a.agreed, a.lastLogged = slices.Clone(a.spaces), a.known.LastSpace
	return a, nil
}

// Partitions returns the number of partitions.
func (a *Account) Partitions() int { return a.known.Partitions }

// Secured reports whether the grid has users.
func (a *Account) Secured() bool { return a.known.Access != "" }

// Backups returns the text about scheduled backups, or "".
func (a *Account) Backups() string {
	var settings struct {
		Backups string `json:"backups"`
	}
	if json.Unmarshal([]byte(a.known.Settings), &settings) != nil {
		return ""
	}
	return settings.Backups
}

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
	} else if exists || c.Space > a.lastLogged {
		def, err := space.DecodeDefinition(c.Value)
		if err != nil {
			return damaged("a definition does not read")
		}
		a.spaces = append(slices.DeleteFunc(a.spaces, func(d space.Definition) bool { return d.Name == def.Name }), def)
	}
	a.known.LastSpace, a.lastLogged = max(a.known.LastSpace, c.Space), max(a.lastLogged, c.Space)
	return nil
}

// Update replaces everything but the spaces with a newer account.
func (a *Account) Update(b []byte) error {
	newer, err := ParseAccount(b)
	if err != nil {
		return err
	}
	newer.spaces, newer.lastLogged, newer.known.LastSpace = a.spaces, a.lastLogged, max(a.known.LastSpace, newer.known.LastSpace)
	*a = *newer
	return nil
}

// ForNewCluster returns the account of a cluster that has a new identity and any members. Its sinks, readers
// and backups are paused, so that it does not write where the old cluster does. moment names the backup.
func (a *Account) ForNewCluster(moment string, point Point) ([]byte, error) {
	var id [16]byte
	rand.Read(id[:])
	a.fields.set("cluster", hex.EncodeToString(id[:]))
	pending := a.detach(point, true)
	return a.restored("", moment, func(backups []jsonObject) []jsonObject { return withPending(paused(backups), pending) })
}

// tailSpaces is more spaces than a replaced site can have created after the fork.
const tailSpaces = 1 << 16

// Promoted describes the promotion of a standby site.
type Promoted struct {
	Site       string
	Generation uint64
	Fork       Point
	Planned    bool
}

// ForPromotion returns the account of a promoted site, for any members. The cluster keeps its identity, so clients continue as
// after a cold start. The backup with a site goes on in the new generation. Unless the promotion is planned, sinks, readers and
// other backups are paused, because the old site may still be using their databases and storage.
func (a *Account) ForPromotion(p Promoted) ([]byte, error) {
	if p.Planned {
		a.spaces = a.agreed // the last mark of a sealed site has every acknowledged change of them
	} else {
		a.known.LastSpace += tailSpaces // a client ends if an ID that it has seen gets another meaning
	}
	pending := a.detach(p.Fork, !p.Planned)
	return a.restored("", fmt.Sprintf("generation %d", p.Generation), func(backups []jsonObject) []jsonObject {
		for _, b := range backups {
			if b["site"] != nil {
				b.set("site", p.Site)
				b.set("generation", p.Generation)
				b.set("paused", false)
				delete(b, "seal")
			} else if !p.Planned {
				b.set("paused", true)
			}
		}
		return withPending(backups, pending)
	})
}

// detach sets the spaces to those of the log, and returns what must wait for the new cluster: all sinks until they have caught
// up, and with pause also the readers. It then pauses the sinks too.
func (a *Account) detach(point Point, pause bool) *Pending {
	spaces := make([][]byte, len(a.spaces))
	for i := range spaces {
		spaces[i] = space.AppendDefinition(nil, &a.spaces[i])
	}
	pending := &Pending{Point: point, Sinks: map[space.SinkID]string{}}
	for _, sink := range a.known.Sinks {
		var id space.SinkID
		if sink["kind"] != nil && json.Unmarshal(sink["id"], &id) == nil { // the members' stores have no kind
			if pending.Sinks[id] = ""; pause {
				sink.set("paused", true)
			}
		}
	}
	for _, r := range a.known.Readers {
		if r.Sink == 0 && pause {
			pending.Readers = append(pending.Readers, r.Number)
		}
	}
	a.fields.set("spaces", spaces)
	a.fields.set("last_space", a.known.LastSpace)
	a.fields.set("sinks", a.known.Sinks)
	return pending
}

// paused pauses backups, and takes their sites away: a restored grid is no primary, and is not replaced by one.
func paused(backups []jsonObject) []jsonObject {
	for _, b := range backups {
		b.set("paused", true)
		delete(b, "site")
		delete(b, "generation")
		delete(b, "max_lag_ns")
		delete(b, "seal")
	}
	return backups
}

// withPending replaces what was pending in a list of backups: see schedule.Settings.
func withPending(backups []jsonObject, pending *Pending) []jsonObject {
	backups = slices.DeleteFunc(backups, func(b jsonObject) bool { return b["pending"] != nil })
	if pending.IsEmpty() {
		return backups
	}
	last := jsonObject{}
	last.set("paused", true)
	last.set("pending", pending)
	return append(backups, last)
}

// restored returns the account for the store of a member, or for any members if member is "".
func (a *Account) restored(member, moment string, edit func(backups []jsonObject) []jsonObject) ([]byte, error) {
	if member == "" {
		delete(a.fields, "members")
	}
	a.fields.set("owner", member)
	a.fields.set("moment", moment)
	if err := a.editBackups(edit); err != nil {
		return nil, damaged("the grid's settings do not read")
	}
	b, err := json.Marshal(a.fields)
	if err != nil {
		return nil, fmt.Errorf("backup: %w", err)
	}
	return b, nil
}

// editBackups edits the scheduled backups, which are JSON inside the JSON of the settings.
func (a *Account) editBackups(edit func([]jsonObject) []jsonObject) error {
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
	settings.set("backups", edit(slices.DeleteFunc(backups, func(b jsonObject) bool { return b == nil })))
	settings.set("backups", string(settings["backups"]))
	a.fields.set("settings", settings)
	a.fields.set("settings", string(a.fields["settings"]))
	return nil
}
