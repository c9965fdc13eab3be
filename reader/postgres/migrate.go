package postgres

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/spacegrid/spacegrid/internal/connect/source"
)

// Migrate implements source.Source. Tables are matched with the state by their OIDs, because an
// alteration moves them in the settings.
func (db *database) Migrate(ctx context.Context, state []byte, stale []bool) (m source.Migration, err error) {
	var last loadState
	if err := json.Unmarshal(state, &last); err != nil {
		return m, positionLost("the state of the last load cannot be read")
	}
	tables, err := db.prepareToFollow(ctx)
	if err != nil {
		return m, err
	}
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	next := last
	if next.Tables, err = db.readLayouts(ctx, db.pool, tables); err != nil {
		return m, err
	}
	if next.publicationOID() != last.publicationOID() {
		// The server cannot decode the part of the log in which the publication did not exist.
		return m, positionLost("publication %s was dropped", db.publication())
	}
	if m.Done, err = json.Marshal(next); err != nil {
		return m, err
	}
	m.Stale, m.Moved = make([]bool, len(tables)), make([]bool, len(tables))
	copy(m.Stale, stale)
	for i, t := range tables {
		if t == nil {
			m.Stale[i] = false
			continue
		}
		now, earlier := &next.Tables[i], last.layoutOf(next.Tables[i].OID)
		if err := t.checkNotRenamed(&db.config.Tables[i], now, earlier); err != nil {
			return m, err
		}
		now.Moved = earlier.Moved || earlier.Where != "" && earlier.Where != now.Where
		now.Stale = m.Stale[i] || earlier.Stale || now.Moved || !now.continues(earlier, t)
		m.Stale[i], m.Moved[i] = now.Stale, now.Moved
	}
	if m.Begun, err = json.Marshal(next); err != nil {
		return m, err
	}
	return m, db.unpublishOthers(ctx, next.Tables)
}

// publicationOID is empty if the publication did not exist.
func (s *loadState) publicationOID() string {
	for i := range s.Tables {
		if oid, _, found := strings.Cut(s.Tables[i].Publication, ":"); found {
			return oid
		}
	}
	return ""
}

// layoutOf returns a zero layout for a table that was not followed.
func (s *loadState) layoutOf(oid uint32) *tableLayout {
	if i := slices.IndexFunc(s.Tables, func(l tableLayout) bool { return l.OID == oid }); i >= 0 {
		return &s.Tables[i]
	}
	return &tableLayout{}
}

// checkNotRenamed refuses a listed column that the table now has under another name. Following it as a
// dropped one would take a field away from applications although its data still exists.
func (t *table) checkNotRenamed(c *tableConfig, now, earlier *tableLayout) error {
	if now.Settings != earlier.Settings || len(now.Listed) != len(earlier.Listed) {
		return nil
	}
	for name, number := range t.numbers {
		if i := slices.Index(earlier.Listed, number); i >= 0 && now.Listed[i] == 0 {
			return fmt.Errorf("column %s of %s was renamed to %s; rename it back, or give the reader the new name (spacegrid reader alter)", c.Columns[i].Name, t, name)
		}
	}
	return nil
}

// checkAlteration lists the differences from a reader's stored settings that it cannot follow. Tables
// are matched by their spaces.
func (c *config) checkAlteration(previous *config) error {
	var p problems
	if c.DSN != previous.DSN || c.Publication != previous.Publication {
		p.addf("dsn and publication cannot be altered; add another reader")
	}
	for i := range c.Tables {
		t := &c.Tables[i]
		at := slices.IndexFunc(previous.Tables, func(old tableConfig) bool { return old.Space == t.Space })
		if at < 0 {
			continue
		}
		old := &previous.Tables[at]
		fixed := func(setting string, changed bool) {
			if changed {
				p.addf("the %s of space %s cannot be altered; give table %s another space, which is then loaded", setting, t.Space, t.Table)
			}
		}
		fixed("owner", t.Owner != old.Owner)
		fixed("key", !slices.Equal(t.Key, old.Key))
		fixed("routing", t.Routing != old.Routing)
		fixed("load", (t.Load == loadOnMiss) != (old.Load == loadOnMiss) || t.newRowsOnly() != old.newRowsOnly())
		// With a first or a last where, the constraints that span rows would change before the entries have.
		moves := t.Follow && old.Follow && t.Where != "" && old.Where != ""
		if t.Where != old.Where && !t.followed() && t.Load != loadOnMiss && !moves {
			p.addf("the where of space %s cannot be altered, except from one condition to another while it is followed; "+
				"give table %s another space, which is then loaded", t.Space, t.Table)
		}
	}
	return p.err()
}
