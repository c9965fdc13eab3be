package web

import (
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/spacegrid/spacegrid/internal/admin/engine"
	"github.com/spacegrid/spacegrid/internal/service/hosting"
	"github.com/spacegrid/spacegrid/internal/status/overview"
)

var (
	roomLabels       = []string{"unit", "room"}
	descRoomWaiting  = prometheus.NewDesc("spacegrid_room_waiting_visitors", "Tickets in the queue of a waiting room, in the whole grid.", roomLabels, nil)
	descRoomWait     = prometheus.NewDesc("spacegrid_room_wait_seconds", "Estimated wait at the end of the queue.", roomLabels, nil)
	descRoomAdmitted = prometheus.NewDesc("spacegrid_room_admitted_total", "Tickets that a waiting room has admitted, in the whole grid.", roomLabels, nil)
	descRoomRate     = prometheus.NewDesc("spacegrid_room_allowed_rate", "Admissions a second that the load and the limit of a waiting room allow.", roomLabels, nil)
	descRoomAnswers  = prometheus.NewDesc("spacegrid_room_answers_total", "Requests to a waiting room in this process, by answer.", []string{"unit", "room", "answer"}, nil)
)

// collectRooms publishes the waiting rooms of a view.
func collectRooms(rooms []overview.Room, out chan<- prometheus.Metric) {
	for i := range rooms {
		r := &rooms[i]
		labels := []string{strings.ToValidUTF8(r.Unit, "?"), strings.ToValidUTF8(r.Name, "?")}
		out <- prometheus.MustNewConstMetric(descRoomWaiting, prometheus.GaugeValue, float64(r.Waiting), labels...)
		out <- prometheus.MustNewConstMetric(descRoomWait, prometheus.GaugeValue, float64(r.WaitSeconds), labels...)
		out <- prometheus.MustNewConstMetric(descRoomRate, prometheus.GaugeValue, float64(r.RatePerMinute)/60, labels...)
		out <- prometheus.MustNewConstMetric(descRoomAdmitted, prometheus.CounterValue, float64(r.Admitted), labels...)
	}
}

// collectRoomAnswers publishes what the waiting rooms of this process have done with their requests.
func (s *Server) collectRoomAnswers(out chan<- prometheus.Metric) {
	for _, r := range engine.Host(s.grid).Rooms() {
		for answer := range hosting.RoomAnswers {
			out <- prometheus.MustNewConstMetric(descRoomAnswers, prometheus.CounterValue, float64(r.Answers[answer].Load()),
				strings.ToValidUTF8(r.Unit, "?"), r.Room, answer.String())
		}
	}
}
