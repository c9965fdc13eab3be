package reader

import (
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/disk/store"
)

// element adds an element to the open frame, as a change that has no key and no seq.
func (f *frameWriter) element(x *store.Element) error {
	c := space.Change{Op: space.ElementPut, Space: x.Space, Order: x.Order, Kind: x.Kind, Element: x.ID, Value: x.Value}
	f.open, f.kind = c.Append(f.open), frameElements
	if len(f.open) >= frameCut {
		f.flush()
	}
	return f.err
}

// elements reads a frame of elements.
func (im *importer) elements(content []byte) error {
	for len(content) > 0 {
		c, rest, err := space.DecodeChange(content)
		if err != nil {
			return newer("%v", err)
		}
		if err := im.addElement(&c); err != nil {
			return err
		}
		content = rest
	}
	return nil
}
