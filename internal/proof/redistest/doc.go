// Package redistest starts real Redis and Valkey servers for tests of dumps, fills them with keys of every type and
// encoding, and compares the data of two servers through ordinary commands.
package redistest
