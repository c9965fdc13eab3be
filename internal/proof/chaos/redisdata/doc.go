// Package redisdata moves the keys of real Redis and Valkey servers into three member processes and back, and measures
// the importer's memory. It has only tests, under the build tag proof. -redisdata.keys makes them larger.
package redisdata
