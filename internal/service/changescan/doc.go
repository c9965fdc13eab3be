// Package changescan searches the changelog of a partition for the changes of some keys, transactions or requests. It has the
// messages with which package history asks a member for that, and the search itself, which is pure.
//
// A change is summarized where it is found, so an answer is small whatever the entries hold. Nothing is indexed or recorded
// for this purpose: a search reads the changelog from its start.
package changescan
