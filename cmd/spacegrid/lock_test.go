package main

import "testing"

// The commands of docs/locks.md do what the page shows.
func TestLocksPage(t *testing.T) { tryPage(t, "locks.md", 2) }
