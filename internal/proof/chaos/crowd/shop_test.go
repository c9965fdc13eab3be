//go:build proof

package crowd

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/member"
	"github.com/spacegrid/spacegrid/processingunit"
)

// asShop is the argument with which the test's program is a member or a worker.
const asShop = "shop"

// proxiesVariable has the shop's trusted proxies, separated by spaces.
const proxiesVariable = "CROWD_PROXIES"

type show struct {
	Name string `grid:"name,key"`
	Left int    `grid:"left"`
}

type sale struct {
	Buyer int `grid:"buyer,key"`
	Seat  int `grid:"seat"`
}

type order struct {
	Show   string `grid:"show,key"`
	Buyer  int    `grid:"buyer"`
	Ticket string `grid:"ticket"`
}

var (
	buy        = processingunit.Method[order, sale]{Unit: "shop", Name: "buy"}
	errSoldOut = processingunit.Refusal("sold-out")
)

// newShop has a room with the default settings, except for the proxies.
func newShop() *processingunit.Unit {
	var options processingunit.RoomOptions
	if proxies := os.Getenv(proxiesVariable); proxies != "" {
		options.TrustedProxies = strings.Fields(proxies)
	}
	u := processingunit.NewWith("shop", processingunit.Config{MethodsOnWorkers: true})
	shows, sales := processingunit.Space[show](u, "shows"), processingunit.Space[sale](u, "sales")
	room := processingunit.WaitingRoom(u, "sale", options)
	buy.Handle(u, func(_ context.Context, tx *grid.Tx, o order) (sale, error) {
		s, err := shows.In(tx).Change(o.Show, grid.Add("left", -1).Min(0))
		if errors.Is(err, grid.ErrRange) {
			return sale{}, errSoldOut
		} else if err == nil && s.Left == 0 {
			err = room.Close(tx, "Sold out.")
		}
		sold := sale{o.Buyer, s.Left}
		return sold, errors.Join(err, room.Spend(tx, o.Ticket), sales.In(tx).Write(sold))
	})
	buy.Route(u, "POST /buy", func(r *http.Request, o *order) (string, error) {
		o.Ticket = room.Ticket(r)
		return "", nil
	})
	u.HTTP("GET /{$}", http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	u.HTTP("GET /seats", http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Cache-Control", "public, max-age=600")
		fmt.Fprintln(w, "seats")
	}))
	return u
}

func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == asShop {
		os.Args = slices.Delete(os.Args, 1, 2)
		member.Main(newShop())
		return
	}
	m.Run()
}
