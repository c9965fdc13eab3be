// Package replay compares concurrent work on real member processes with a serial run on redis-server.
// It has only tests. They need the build tag proof, and `make replay` runs their long form.
//
// A run consists of short rounds, each on keys of its own. In a round, one client fills the keys, clients
// on all members send drawn commands, pipelines, transactions and scripts at once, and one client reads
// every key. Some pipelines have several transactions and scripts. The commands are drawn from testdata/forms.txt.
//
// The record of a round is divided into steps, which are the units that the manual calls atomic. The
// round passes if its steps have a serial order that respects real time and the order of pipelines, and in
// which redis-server gives the same replies. In some rounds every transaction appends to a log key, which
// gives the order of the transactions and decides their unknown outcomes. All other steps are placed by a
// search. Rounds without a log are needed too, because the log makes all transactions conflict.
//
// The seed determines the requests, but not their timing. Messages, keyspace events, keys that expire
// during a round, and concurrent writers of one key in an eventual database are out of scope.
package replay
