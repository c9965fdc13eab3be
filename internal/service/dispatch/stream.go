package dispatch

// Stream is one of a unit's Spec.Streams: the right of a request to stay open for long. The request begins as
// a call, so a client cannot evade Spec.Runs by asking for a stream. [Stream.Detach] then ends the call while
// the handler goes on.
type Stream struct {
	h *Hosted

	// Guarded by d.mu.
	call     *call // while the handler runs
	detached bool
	closed   bool
}

// OpenStream reserves a stream, or returns nil at the limit. Pass it in a [RouteCall], and close it after use.
func (h *Hosted) OpenStream() *Stream {
	h.d.mu.Lock()
	defer h.d.mu.Unlock()
	if h.streams >= h.spec.Streams {
		return nil
	}
	h.streams++
	return &Stream{h: h}
}

// Detach frees the slot of the request, and takes it out of the load. A unit that stops still waits for the
// handler. Detach has no effect unless the handler is running, or the second time.
func (s *Stream) Detach() {
	h := s.h
	h.d.mu.Lock()
	defer h.d.mu.Unlock()
	if s.call != nil && !s.detached {
		s.detached = true
		h.detached++
		h.countEnd(s.call)
		h.unit.release(&h.target, false)
	}
}

// Close makes room for another stream. It is safe to call twice.
func (s *Stream) Close() {
	s.h.d.mu.Lock()
	defer s.h.d.mu.Unlock()
	if !s.closed {
		s.closed = true
		s.h.streams--
	}
}
