// Package redisdata maps the keys of Redis to entries, for RESTORE and DUMP in the Redis port and for the import and
// export of dump files.
//
// A [Database] turns a value of package rdb into the operations that write it, and [Describe] prepares an entry for
// that package's writers. Nothing here reaches a grid.
package redisdata
