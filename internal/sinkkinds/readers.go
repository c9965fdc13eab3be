package sinkkinds

import "github.com/spacegrid/spacegrid/internal/source"

// Readers returns the kinds of readers that every member program knows.
func Readers() map[string]source.Kind {
	return map[string]source.Kind{}
}
