// Package pages tests the live pages of units with real processes: in a browser over an update and kills, and with
// ten thousand subscribers beside the HTTP port. It has only tests, which make live and make live-bench run.
package pages
