// Package libraries runs real client libraries of Redis against three members: locks, rate limiters, job
// queues, sessions and message adapters, unpatched and with their default settings.
//
// It has only tests, which `make redis-libraries` runs. Each language has a driver in testdata, beside a
// manifest that pins its libraries. They are installed into the user's cache directory. A driver takes
//
//	LIBRARY ADDRESS                    to use the library once, and fail if anything is wrong;
//	LIBRARY ADDRESS produce FROM TO    to enqueue these jobs, and print "ack N" or "error TEXT" for each;
//	LIBRARY ADDRESS work               to print "done N" for each job that it runs, until SIGTERM.
//
// That of Celery also takes await-idle, and then exits once its worker has no jobs.
//
// The drivers whose names end with -sentinel take the addresses of sentinels, separated by commas. For them, produce
// sets the key LIBRARY:N to N.
//
// `make queues-bench` times some of the libraries beside Valkey. Its programs, bench.js and bench.py, take
//
//	LOAD ADDRESS NAME WARMUP DURATION
//
// NAME is that of the queue or the prefix of the keys, and the times are in seconds. They check their
// results, and print the operations per second and the number of failed operations.
package libraries
