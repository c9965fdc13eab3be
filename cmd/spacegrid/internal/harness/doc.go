// Package harness is about the subcommands that try the product out. Each has a package
// below this one: demo, which shows it at work; bench, which measures;
// chaos, which injures; and trial, which does on real data what an operator fears.
//
// They have in common where their members run (InLab), and how they read what a grid and
// the stores behind it hold (ReadGrid, ReadStore).
package harness
