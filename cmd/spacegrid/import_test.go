package main

import "testing"

// The commands of docs/import.md do what the page shows.
func TestImportPage(t *testing.T) { tryPage(t, "import.md", 3) }
