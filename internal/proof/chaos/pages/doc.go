// Package pages tests the pages of units with real processes: a live page in a browser over an update and kills, and with
// ten thousand subscribers beside the HTTP port; and a waiting room in a browser. It has only tests, which make live,
// make live-bench and make waiting-page run.
package pages
