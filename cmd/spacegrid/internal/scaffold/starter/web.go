package main

import (
	"crypto/rand"
	_ "embed" // the page
	"errors"
	"html/template"
	"log/slog"
	"net/http"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/processingunit"
)

// maxFormBytes limits the body of a request.
const maxFormBytes = 1 << 10

//go:embed index.html
var indexHTML string

var index = template.Must(template.New("index").Parse(indexHTML))

// addRoutes adds the shop's own HTTP routes. They have no login: add yours here.
func (s *shop) addRoutes(u *processingunit.Unit) {
	u.HTTP("GET /{$}", http.HandlerFunc(s.showPage))
	u.HTTP("POST /orders", http.NewCrossOriginProtection().Handler(takeOrder(u)))
	// The page follows the orders over a WebSocket. This function decides what a visitor may see.
	u.HTTP("GET /live/", processingunit.Live(u, s.orders, func(*http.Request) (processingunit.Selection, error) {
		return processingunit.Selection{Fields: []string{"sku", "count", "total", "status", "placed"}}, nil
	}))
}

func (s *shop) showPage(w http.ResponseWriter, r *http.Request) {
	var products []Product
	for p, err := range s.products.Query(r.Context(), nil) {
		if err != nil {
			fail(w, err)
			return
		}
		products = append(products, p)
	}
	if err := index.Execute(w, products); err != nil {
		slog.Default().Warn("the page was not sent", "error", err)
	}
}

func takeOrder(u *processingunit.Unit) http.HandlerFunc {
	place := placeOrder.From(u)
	return func(w http.ResponseWriter, r *http.Request) {
		r.Body = http.MaxBytesReader(w, r.Body, maxFormBytes)
		if _, err := place.Call(r.Context(), Purchase{ID: rand.Text(), SKU: r.FormValue("sku"), Count: 1}); err != nil {
			fail(w, err)
			return
		}
		w.WriteHeader(http.StatusNoContent)
	}
}

func fail(w http.ResponseWriter, err error) {
	if refusal, ok := errors.AsType[*grid.HandlerError](err); ok {
		http.Error(w, refusal.Message, http.StatusUnprocessableEntity)
		return
	}
	slog.Default().Warn("a request has failed", "error", err)
	http.Error(w, "the shop is unavailable; check the orders before you try again", http.StatusServiceUnavailable)
}
