// Command starter is a small shop on Spacegrid. README.md says how to run it.
package main

import (
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/member"
	"github.com/spacegrid/spacegrid/processingunit"
)

const unitName = "starter"

func main() { member.Main(newUnit()) }

// newUnit declares the application: its tables and spaces, and the functions that run next to them.
func newUnit() *processingunit.Unit {
	u := processingunit.NewWith(unitName, processingunit.Config{RefuseUnknownFields: true, MethodsOnWorkers: true, WaitForDatabase: true})
	processingunit.Table[Product](u, "products", processingunit.DatabaseOwns)
	s := &shop{
		products:  processingunit.View[Product](u, "products", grid.ViewOptions{}),
		orders:    processingunit.Table[Order](u, "orders", processingunit.GridOwns),
		shipments: processingunit.Space[Shipment](u, "shipments"),
		packing:   processingunit.Timer(u, packOrder),
		room:      processingunit.WaitingRoom(u, "sale", processingunit.RoomOptions{Routes: []string{"GET /{$}", "POST /orders"}}),
	}
	u.OnReady(s.addSampleProducts)
	placeOrder.Handle(u, s.place)
	packOrder.Handle(u, s.pack)
	processingunit.Claim(u, s.shipments, s.ship, processingunit.WorkOptions{FinalRefusals: true})
	processingunit.OnDead(u, s.shipments, s.cancel)
	s.addRoutes(u)
	return u
}
