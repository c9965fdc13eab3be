// Package site has the two sides of a standby site that need only the repository.
//
// A [Standby] is the work of a member that follows a backup: it keeps a store current, reports its progress, and finishes the store
// when its site is promoted. [Summarize] is a pure function from the head of the log and those reports to the [Status] of all sites.
//
// Sites never talk to each other. Package repo decides between promotions, and package seal stops the old primary.
package site
