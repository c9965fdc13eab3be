// Package console is the page that every member serves: alarms, plots, entries, sinks, partitions
// and events.
//
// It is one more client of the HTTP API, with no route and no right of its own. Its files are
// served as they lie in assets: ES modules without a build step, which ask no other host for
// anything and put what the grid holds on the page as text only. app.js is where they begin.
package console
