package web

import "net/http"

// memoryOnlyField marks an answer whose search has left out the archive.
const memoryOnlyField = `,"memory_only":true`

// memoryLimited reports whether the space of a request has a memory limit. If the space
// cannot be described it is false, and the search itself reports the error.
func (s *Server) memoryLimited(r *http.Request) bool {
	def, err := s.space(r)
	return err == nil && def.Archives()
}

// memoryOnly reports whether a search leaves out entries that are on disk or in a reader's database.
func (s *Server) memoryOnly(r *http.Request, archive bool) bool {
	def, err := s.space(r)
	return err == nil && (def.Archives() && !archive || def.Source.OnMiss)
}

// nothingInMemory is the problem of a read that has found nothing without the archive.
func (s *Server) nothingInMemory(r *http.Request) *Problem {
	if !s.memoryLimited(r) {
		return problem(codeNotFound, "nothing in memory matches; the space loads its rows on a miss, and the database was not searched")
	}
	p := problem(codeNotFound, "nothing in memory matches; the space has a memory limit, and the entries on disk were not searched")
	p.Hint = `Send "archive":true to search all entries.`
	return p
}
