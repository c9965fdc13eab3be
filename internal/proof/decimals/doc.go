// Package decimals compares the grid's decimals with those of a real PostgreSQL. It has only tests: a short
// form runs with the others, and make decimals draws 100,000 in all.
package decimals
