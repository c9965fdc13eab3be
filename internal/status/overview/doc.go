// Package overview makes one view of a grid, and its one list of alarms, out of what the members
// say of themselves. The console, spacegrid status and doctor, the metrics and the alert rules
// all show what is made here.
//
// Every member has a [Monitor]. It answers others with a [Sample] of its member, asks all members
// for theirs, and sums them up to a [View]. Summing up and judging are functions of values; the
// monitor adds what takes a memory: since when an alarm holds, an hour of figures, and events.
//
// Looking is [Rationed], so twenty browsers cost a member as much as one. What a member does not
// say, because it does not answer or runs an older release, is absent from the view, never zero.
package overview
