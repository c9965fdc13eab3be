// Package manage is what operators do about the members and the size of a cluster, the same
// from the command line and over HTTP. The control group decides; nothing here is trusted.
package manage
