package postgres

import reader "github.com/spacegrid/spacegrid/internal/connect/source"

// nameKept records the key of a skipped delete. The reader's host knows of deletes only in memory, and a new one looks only at
// entries, so without the record the row of a followed table would never get its entry back.
func (o *orderedSession) nameKept(s *step) error {
	if s.kind != stepDelete || !o.readerRuns(s) {
		return nil
	}
	return o.nameKeys(reader.NamedCascade, []*step{s})
}
