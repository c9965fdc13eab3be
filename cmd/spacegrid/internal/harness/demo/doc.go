// Package demo is the first application to read: a venue sells its seats while a process
// that sells them is killed.
//
// The application itself is small. office.go has the type of its entries and the unit that
// is deployed to every member, sell.go the one handler, a transaction, and member.go a
// member with the unit in it. crowd.go is its clients: buyers who call the handler and keep
// their receipts.
//
// The rest proves that no seat was sold twice and no sale was lost. demo.go has the order
// of events, ledger.go what buyers were told, store.go what the members' stores hold, and
// verdict.go compares them. screen.go and report.go show it to people.
//
// split.go is a second demo, of an eventual space during a network split. Its members run in this
// process (split_members.go).
package demo
