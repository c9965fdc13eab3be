package main

import (
	_ "embed" // the page
	"html/template"
	"log/slog"
	"net/http"

	"github.com/spacegrid/spacegrid/processingunit"
)

//go:embed index.html
var indexHTML string

var index = template.Must(template.New("index").Parse(indexHTML))

// addRoutes adds the shop's own HTTP routes. They have no login: add yours here.
func (s *shop) addRoutes(u *processingunit.Unit) {
	u.HTTP("GET /{$}", http.HandlerFunc(s.showPage))
	// The method takes JSON from browsers. This function sets the fields that a visitor must not choose.
	placeOrder.Route(u, "POST /orders", func(r *http.Request, p *Purchase) (user string, err error) {
		p.Ticket = s.room.Ticket(r)
		return "", nil
	})
	// This describes the typed routes to anyone, so that other languages can generate clients.
	u.HTTP("GET /openapi.json", u.OpenAPI())
	// The page follows the orders over a WebSocket. This function decides what a visitor may see.
	u.HTTP("GET /live/", processingunit.Live(u, s.orders, func(*http.Request) (processingunit.Selection, error) {
		return processingunit.Selection{Fields: []string{"sku", "count", "total", "status", "placed"}}, nil
	}))
}

func (s *shop) showPage(w http.ResponseWriter, r *http.Request) {
	var products []Product
	for p, err := range s.products.Query(r.Context(), nil) {
		if err != nil {
			slog.Default().Warn("the products were not read", "error", err)
			http.Error(w, "the shop is unavailable", http.StatusServiceUnavailable)
			return
		}
		products = append(products, p)
	}
	if err := index.Execute(w, products); err != nil {
		slog.Default().Warn("the page was not sent", "error", err)
	}
}
