// Package guard holds every request to a closed grid against the rights of who makes it.
//
// Requests enter a member in two ways, and there is a face for each. [Guard.Service] stands
// before the member's rpc.Service for a connection at the member port. The [Guard] itself stands
// before the router for the doors in this process: there, because behind it the calls of many
// users travel together. Both decide by the tables in table.go and by access.OpRules, and refuse
// what has no row. Neither embeds what it guards, so a new method does not pass unseen.
package guard
