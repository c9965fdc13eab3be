package control

import (
	"slices"
	"strings"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/entry/private"
)

// KindDeclared is the Kind of a placeholder for a reader that cannot be added yet, from space.LevelSharedTables on. Its Config
// has the names of spaces, separated by commas. Those that exist or are created later belong to it, and answer "loading",
// because no member hosts it. Adding the reader replaces it.
const KindDeclared = "spacegrid.declared"

// IsDeclared reports whether a reader only holds its spaces until it can be added: see [KindDeclared].
func IsDeclared(r *Reader) bool { return r.Kind == KindDeclared }

// declare adds or replaces a placeholder. It does nothing if the reader has been added.
func (c *AddReader) declare(d *draft) Reply {
	if i := slices.IndexFunc(d.Readers, func(r Reader) bool { return r.Name == c.Name }); i >= 0 && (!IsDeclared(&d.Readers[i]) || d.Readers[i].Config == c.Config) {
		return Reply{}
	}
	d.withdraw(c.Name)
	if err := (&space.Definition{Name: c.Name}).Validate(); err != nil {
		return refuse(CodeInvalid, "%q cannot be the name of a reader", c.Name)
	}
	if len(d.Readers) == MaxReaders {
		return refuse(CodeLimit, "%d readers", MaxReaders)
	}
	if state := d.createReaderSpace(); state.Code != OK {
		return state
	}
	d.Readers, d.changed = append(slices.Clone(d.Readers), Reader{Name: c.Name, Number: d.Version + 1, Kind: KindDeclared, Config: c.Config}), true
	for name := range strings.SplitSeq(c.Config, ",") {
		d.bindDeclared(name)
	}
	return Reply{}
}

// withdraw removes the placeholder of a reader, if there is one.
func (d *draft) withdraw(name string) {
	if i := slices.IndexFunc(d.Readers, func(r Reader) bool { return r.Name == name && IsDeclared(&r) }); i >= 0 && d.Level >= space.LevelSharedTables {
		(&RemoveReader{Number: d.Readers[i].Number, Finish: true}).apply(d)
	}
}

// bindDeclared ties a space to the placeholder that names it. A space that no reader could fill stays as it is.
func (d *draft) bindDeclared(name string) {
	i := slices.IndexFunc(d.Readers, func(r Reader) bool { return IsDeclared(&r) && slices.Contains(strings.Split(r.Config, ","), name) })
	if i < 0 || d.Level < space.LevelSharedTables {
		return
	}
	def, exists := d.Space(name)
	if state, ok := d.Space(readerSpace); exists && ok {
		source := space.Source{Reader: d.Readers[i].Name, Number: d.Readers[i].Number, State: state.ID, OnMiss: def.MemoryLimit > 0}
		bound := space.Definition{Name: name, Key: def.Key, Source: source}
		if d.Level >= private.Space.LevelRoutedTables() {
			bound.Routing = def.Routing
		}
		d.bindSpace(&bound)
	}
}
