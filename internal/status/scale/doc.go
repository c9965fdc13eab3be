// Package scale is what a cluster tells of its size: who is there, what is being copied, and
// what is planned. Members fill a [Status] in; the command line and the HTTP port show it.
package scale
