// Package shop runs the example shop under a changing load, as processes that spacegrid unit run starts
// and stops. It is both spacegrid demo elastic (demo.go, chart.go) and, in its tests, the acceptance
// runs of make autoscale. spacegrid demo sale (sale.go) does the same with a shop that has only a method (sale_unit.go).
//
// rig.go starts the provisioner, and child.go is what the processes run. load.go makes calls on a
// schedule and keeps their receipts. proof.go compares those with the grid and the stores.
package shop
