package control

import (
	"crypto/sha256"
	"slices"

	"github.com/spacegrid/spacegrid/grid/internal/codec"
	"github.com/spacegrid/spacegrid/grid/space"
)

// MaxAccessBytes bounds who may do what, which is text that this package does not look into.
const MaxAccessBytes = 1 << 20

const (
	kindSetAccess commandKind = 40
	fieldAccess   uint64      = 10
)

// SetAccess replaces who may do what, if that is still the text with the digest Before. A grid
// that has such a text is closed, and stays so. From space.LevelManaged on.
type SetAccess struct {
	Before [sha256.Size]byte
	Text   string
}

// Access returns who may do what, "" in an open grid.
func Access(s *State) string { return s.access }

// WithAccess returns a copy of s with another text.
func WithAccess(s *State, text string) *State {
	next := *s
	next.access = text
	return &next
}

// WithSpaces returns a copy of s that has only the spaces whose names pass.
func WithSpaces(s *State, pass func(string) bool) *State {
	next := *s
	next.setSpaces(slices.DeleteFunc(slices.Clone(s.Spaces), func(d space.Definition) bool { return !pass(d.Name) }))
	return &next
}

func (*SetAccess) kind() commandKind { return kindSetAccess }

func (c *SetAccess) encode(e *codec.Encoder) {
	e.B = append(e.B, c.Before[:]...)
	e.String(c.Text)
}

func decodeSetAccess(d *codec.Decoder) *SetAccess {
	c := &SetAccess{}
	d.Fixed(c.Before[:])
	c.Text = d.String(MaxAccessBytes)
	return c
}

func (c *SetAccess) apply(d *draft) Reply {
	switch {
	case c.Text == "":
		return refuse(CodeInvalid, "a secured grid cannot be made open again")
	case c.Text == d.access:
	case c.Before != sha256.Sum256([]byte(d.access)):
		return refuse(CodeConflict, "the users")
	default:
		d.access, d.changed = c.Text, true
	}
	return Reply{}
}
