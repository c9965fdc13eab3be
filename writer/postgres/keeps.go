package postgres

import "slices"

// KeepsRows reports whether a mapped table keeps rows that have no entry: see [Mapping.DeleteOn]. A resync deletes no row there,
// so it cannot make up for changes that the writer has missed. It does not block.
func (x optionalMethods) KeepsRows() bool {
	return slices.ContainsFunc(x.w.cfg.Mappings, func(m Mapping) bool {
		r, err := m.retention()
		return err == nil && r.keeps
	})
}
