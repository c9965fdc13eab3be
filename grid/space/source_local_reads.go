package space

// Transactions may read a space with Source.localReads from a view in their process, and send no check for such a read.
// Its partitions treat it as any other table that the database owns.

const (
	// fieldLocalReads is the numbered field of a definition that has Source.localReads.
	fieldLocalReads = 66
	levelLocalReads = LevelIndexChecks
)

func (privateAPI) LevelLocalReads() Level           { return levelLocalReads }
func (privateAPI) LocalReads(s *Source) bool        { return s.localReads }
func (privateAPI) SetLocalReads(s *Source, on bool) { s.localReads = on }
