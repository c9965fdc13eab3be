package live

import (
	"cmp"
	"slices"
	"time"
)

// Status is a subscription as /v1/subscriptions lists it.
type Status struct {
	Session      string     `json:"session"`
	Client       string     `json:"client"`
	Remote       string     `json:"remote"`
	Since        time.Time  `json:"since"`
	ID           uint32     `json:"id"`
	Space        string     `json:"space"`
	Credit       int        `json:"credit"`
	QueuedEvents int        `json:"queued_events"`
	QueuedBytes  int        `json:"queued_bytes"`
	Sent         uint64     `json:"sent_messages"`
	Resets       uint64     `json:"resets"`
	Acked        *time.Time `json:"acked,omitempty"` // when the client last acknowledged
}

// List returns the subscriptions, by session and id.
func (s *Server) List() []Status {
	list := []Status{}
	for _, c := range s.all() {
		c.mu.Lock()
		for _, sub := range c.mu.subs {
			st := Status{
				Session: c.session, Client: c.mu.client, Remote: c.remote, Since: c.since,
				ID: sub.id, Space: sub.space, Credit: sub.queue.credit,
				QueuedEvents: len(sub.queue.items), QueuedBytes: sub.queue.bytes, Sent: sub.sent, Resets: sub.resets,
			}
			if !sub.acked.IsZero() {
				at := sub.acked
				st.Acked = &at
			}
			list = append(list, st)
		}
		c.mu.Unlock()
	}
	slices.SortFunc(list, func(a, b Status) int {
		return cmp.Or(cmp.Compare(a.Session, b.Session), cmp.Compare(a.ID, b.ID))
	})
	return list
}

// Totals are sums over all connections.
type Totals struct {
	Connections, Subscriptions int
	Listeners                  int // subscriptions that share a broadcast
	Topics                     int // distinct kinds of subscriptions
	Bytes                      int // queued
}

// Totals returns the current sums.
func (s *Server) Totals() Totals {
	var t Totals
	for _, c := range s.all() {
		t.Connections++
		c.mu.Lock()
		t.Subscriptions += len(c.mu.subs)
		for _, sub := range c.mu.subs {
			if t.Bytes += sub.queue.bytes; sub.listening.to != nil {
				t.Listeners++
			}
		}
		c.mu.Unlock()
	}
	s.topics.mu.Lock()
	defer s.topics.mu.Unlock()
	t.Topics = len(s.topics.by)
	return t
}
