package control

import (
	"github.com/spacegrid/spacegrid/grid/internal/codec"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/columnrule"
	"github.com/spacegrid/spacegrid/internal/entry/private"
)

const kindSetLimits commandKind = 99

// SetLimits replaces the limits of a reader's space, after the columns of its table have changed. It needs
// space.LevelOrdered.
type SetLimits struct {
	Space space.ID
	// Reader is the reader's number. The command is refused if the space no longer belongs to it.
	Reader uint64
	Limits space.Limits
	// Columns, unless it is zero, is what the command replaces instead of the limits. That needs space.LevelTables.
	Columns columnrule.Table
}

func (*SetLimits) kind() commandKind { return kindSetLimits }

func (c *SetLimits) apply(d *draft) Reply {
	def, ok := d.SpaceByID(c.Space)
	if !ok || c.Reader == 0 || def.Source.Number != c.Reader {
		return refuse(CodeInvalid, "space %d does not belong to the reader", c.Space)
	}
	source := def.Source
	if c.Columns == (columnrule.Table{}) {
		source.Limits = c.Limits
	} else {
		private.Space.SetColumnRules(&source, c.Columns)
	}
	if source == def.Source {
		return Reply{}
	}
	return d.setCheckedSource(def, source)
}

// setCheckedSource is setSource for a source whose limits might not fit into the definition.
func (d *draft) setCheckedSource(def *space.Definition, source space.Source) Reply {
	next := *def
	next.Source = source
	if err := d.validate(&next); err != nil && (source.Limits != space.Limits{} || private.Space.ColumnRules(&source) != columnrule.Table{}) {
		return Reply{Code: CodeInvalid, Detail: err.Error()}
	}
	d.setSource(def.ID, source)
	return Reply{}
}

// allowsLimits refuses a command with limits below their level.
func (s *State) allowsLimits(command Command) Reply {
	set, limits := command.(*SetLimits)
	if limits && set.Columns != (columnrule.Table{}) && s.Level < space.LevelTables {
		reply := refuse(CodeLevel, "following the defaults of columns needs level %d, and the grid is at %d", space.LevelTables, s.Level)
		reply.Version = s.Version
		return reply
	}
	if add, ok := command.(*AddReader); ok {
		for i := range add.Spaces {
			limits = limits || add.Spaces[i].Source.Limits != space.Limits{}
		}
	}
	if !limits || s.Level >= space.LevelOrdered {
		return Reply{}
	}
	reply := refuse(CodeLevel, "enforcing the limits of columns needs level %d, and the grid is at %d", space.LevelOrdered, s.Level)
	reply.Version = s.Version
	return reply
}

func (c *SetLimits) encode(e *codec.Encoder) { PutDefinition(e, new(c.definition())) }

// definition returns the encoded form of the command: a definition that has nothing else.
func (c *SetLimits) definition() space.Definition {
	def := space.Definition{ID: c.Space, Source: space.Source{Number: c.Reader, Limits: c.Limits}}
	private.Space.SetColumnRules(&def.Source, c.Columns)
	return def
}

func decodeSetLimits(d *codec.Decoder) *SetLimits {
	def := ReadDefinition(d)
	return &SetLimits{Space: def.ID, Reader: def.Source.Number, Limits: def.Source.Limits, Columns: private.Space.ColumnRules(&def.Source)}
}
