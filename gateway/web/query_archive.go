package web

import "net/http"

// memoryOnlyField marks an answer whose search has left out the archive.
const memoryOnlyField = `,"memory_only":true`

// memoryLimited reports whether the space of a request has a memory limit. If the space
// cannot be described it is false, and the search itself reports the error.
func (s *Server) memoryLimited(r *http.Request) bool {
	def, err := s.space(r)
	return err == nil && def.MemoryLimit > 0
}

// nothingInMemory is the problem of a read that has found nothing without the archive.
func nothingInMemory() *Problem {
	p := problem(codeNotFound, "nothing in memory matches; the space has a memory limit, and the entries on disk were not searched")
	p.Hint = `Send "archive":true to search all entries.`
	return p
}
