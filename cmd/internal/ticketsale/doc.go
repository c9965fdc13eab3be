// Package ticketsale is the demo: a venue sells its seats on a grid of member processes, one of which is killed.
// Both cmd/demo and spacegrid demo call [Run]. Each starts itself again for the members, which call [Deploy].
//
// The application is small. office.go has the type of its entries and the unit that every member runs, and sell.go
// its one handler, a transaction. crowd.go has the clients: buyers who call the handler and keep their receipts.
//
// The rest checks that no seat was sold twice and no sale was lost. sale.go has the order of events, ledger.go what
// the buyers were told, store.go what the grid and the members' stores hold, and verdict.go compares them.
// progress.go and report.go print the progress and the result.
//
// A newcomer waits while cmd/demo compiles, so this package imports no port, connector or command-line library.
package ticketsale
