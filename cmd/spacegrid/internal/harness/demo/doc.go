// Package demo is spacegrid demo and its subcommands.
//
// demo.go runs the ticket sale of cmd/internal/ticketsale, on members that have all the flags of serve and may be
// of an earlier release. split.go shows an eventual space during a network split. Its members run in this process
// (split_members.go).
package demo
