package handle

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/typed"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/entry/declared"
	"github.com/spacegrid/spacegrid/internal/entry/gocodec"
	"github.com/spacegrid/spacegrid/internal/entry/private"
	"github.com/spacegrid/spacegrid/internal/entry/tablemode"
)

const (
	// sampledEntries is how many entries tell which name a field has in a space that does not declare it.
	sampledEntries = 256
	// aliasAttempts limits the alterations that record the renames of a struct.
	aliasAttempts = 2
	// columnRefreshTimeout limits how long a read waits for the definition after a migration.
	columnRefreshTimeout = 2 * time.Second
)

// firstAliases returns the aliases of a new space. That stores the present names, and knows the former ones for a program that is
// rolled back. Below the level of aliases it has to store the former names.
func (h *Handle) firstAliases(l *typed.Layout) (aliases []space.Alias) {
	for i := range l.Stored {
		if f := &l.Stored[i]; f.Was != "" && h.Router.State().Level >= space.LevelConstraints {
			aliases = append(aliases, space.Alias{Name: f.Was, Stored: f.Name})
		}
	}
	return aliases
}

// declareRenames records in a space the renames that a struct declares, and returns the new definition. Below the level of
// aliases only the result has them, and a later opening records them.
func (h *Handle) declareRenames(ctx context.Context, l *typed.Layout, def *space.Definition) (space.Definition, error) {
	current := *def
	// The first attempt is ignored if it rests on a definition from before a reader has renamed the field.
	for attempt := 0; ; attempt++ {
		missing, err := h.missingAliases(ctx, l, &current)
		if err != nil {
			return space.Definition{}, err
		}
		if len(missing) == 0 || attempt == aliasAttempts || h.Router.State().Level < space.LevelConstraints {
			private.Space.AddAliases(&current, missing)
			return current, nil
		}
		alter := &control.AlterSpace{Space: def.ID}
		control.SchemaOf(alter).AddAliases = missing
		current, err = h.AlterSpace(ctx, def.Name, alter)
		if err != nil {
			return space.Definition{}, err
		}
	}
}

func (h *Handle) missingAliases(ctx context.Context, l *typed.Layout, def *space.Definition) (missing []space.Alias, _ error) {
	for i := range l.Stored {
		f := &l.Stored[i]
		if f.Was == "" || private.Space.StoredName(def, f.Name) == private.Space.StoredName(def, f.Was) {
			continue
		}
		stored, err := h.storedName(ctx, def, f)
		if err != nil {
			return nil, err
		}
		for _, name := range []string{f.Name, f.Was} {
			if name != stored && private.Space.StoredName(def, name) == name {
				missing = append(missing, space.Alias{Name: name, Stored: stored})
			}
		}
	}
	return missing, nil
}

// storedName finds the name under which an existing space has a renamed field. In doubt that is the former one, since the
// version that knows only it may be running.
func (h *Handle) storedName(ctx context.Context, def *space.Definition, f *gocodec.StoredField) (string, error) {
	if private.Space.Declares(def, private.Space.StoredName(def, f.Name)) && private.Space.Declares(def, private.Space.StoredName(def, f.Was)) {
		return "", &control.Error{
			Code:   control.CodeSpaceConflict,
			Detail: fmt.Sprintf("space %q declares both %s and %s, so one cannot be the former name of the other: remove the option was, or one of the fields", def.Name, f.Was, f.Name),
		}
	}
	stored, known := declared.StoredField(def, f.Name, f.Was)
	if known {
		return stored, nil
	}
	spaces := h.Router.State().Spaces
	if i := slices.IndexFunc(spaces, func(s space.Definition) bool { return s.DeadLetter == def.ID }); i >= 0 {
		if stored, known = declared.StoredField(&spaces[i], f.Name, f.Was); known { // its entries come from there
			return stored, nil
		}
	}
	if def.Source.Number != 0 && !typed.KnowsColumns(def) { // the reader has yet to see the table, and maps either name
		return f.Name, nil
	}
	return h.sampledName(ctx, def, f)
}

// sampledName returns the present name of a field if some of the first entries have it, and none has the former one.
func (h *Handle) sampledName(ctx context.Context, def *space.Definition, f *gocodec.StoredField) (name string, err error) {
	name = f.Was
	h.Query(ctx, def, nil, nil, QueryOptions{Limit: sampledEntries}, func(e Entry, failed error) bool {
		_, former := msgp.Field(e.Value, f.Was)
		if _, present := msgp.Field(e.Value, f.Name); present {
			name = f.Name
		}
		if err = failed; former {
			name = f.Was
		}
		return err == nil && !former
	})
	return name, err
}

// checking returns the layout that compares its fields with the table of a space. In a table, a field without a column is an error.
func (h *Handle) checking(ctx context.Context, l *typed.Layout, def *space.Definition) *typed.Layout {
	id, name, detached := def.ID, def.Name, context.WithoutCancel(ctx)
	from := typed.ColumnSource{
		Current: func() *space.Definition {
			current, _ := h.Router.State().SpaceByID(id)
			return current
		},
		Refresh: func() {
			ctx, cancel := context.WithTimeout(detached, columnRefreshTimeout)
			defer cancel()
			_ = h.Router.Agree(ctx) // the definition that is known has to do
		},
		Unfit: func(fields []string) {
			h.warn("grid: fields are read as zero, because their Go types cannot hold the values of an entry; Original.Unfit names them, and writes keep them",
				"space", name, "type", l.GoType.String(), "fields", fields)
		},
	}
	if !tablemode.Is(ctx) {
		from.Warn = func(err error) {
			h.warn("grid: a field without a column is read as zero, and is not written to the table; a processingunit.Table refuses that", "err", err)
		}
		from.Report = func(field, of string) {
			h.reportZeroField(detached, ZeroFieldReport{Do: DoZeroField, Space: name, Field: field, Of: of})
		}
	}
	return l.Checking(from)
}

// warn logs what would otherwise give a wrong answer in silence, so it falls back on the default logger.
func (h *Handle) warn(message string, args ...any) {
	log := h.Log
	if log == nil && h.Host != nil {
		log = h.Host.Logger()
	}
	if log == nil {
		log = slog.Default()
	}
	log.Warn(message, args...)
}
