package main

import "testing"

// The commands of docs/configure.md do what the page shows.
func TestConfigurePage(t *testing.T) { tryPage(t, "configure.md", 1) }
