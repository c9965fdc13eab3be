// Command live is the program of docs/javascript.md.
package main

import (
	_ "embed"
	"errors"
	"fmt"
	"net/http"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/member"
	"github.com/spacegrid/spacegrid/processingunit"
)

type order struct {
	ID     string `grid:"id,key"`
	Buyer  string `grid:"buyer"`
	Status string `grid:"status"`
	Margin int    `grid:"margin"`
}

// session is written when a buyer signs in, under a random token that becomes a cookie.
type session struct {
	Token string `grid:"token,key"`
	Buyer string `grid:"buyer"`
}

var errSignedOut = processingunit.Refusal("signed-out")

// version may be set by the linker.
var version = "1.0"

//go:embed index.html
var index string

func main() {
	u := processingunit.NewWith("shop", processingunit.Config{Version: version})
	orders := processingunit.Space[order](u, "orders")
	sessions := processingunit.Space[session](u, "sessions")

	u.HTTP("GET /live/", processingunit.Live(u, orders, func(r *http.Request) (processingunit.Selection, error) {
		cookie, err := r.Cookie("session")
		if err != nil {
			return processingunit.Selection{}, errSignedOut
		}
		s, err := sessions.Read(r.Context(), cookie.Value)
		if errors.Is(err, grid.ErrNotFound) {
			err = errSignedOut
		}
		return processingunit.Selection{Where: grid.Where("buyer = ?", s.Buyer), Fields: []string{"status"}}, err
	}))

	u.HTTP("GET /{$}", http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, index) }))
	member.Main(u)
}
