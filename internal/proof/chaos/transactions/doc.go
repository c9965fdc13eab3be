// Package transactions tests transactions over several partitions, and reads and backups of one
// moment, with member processes. It consists of tests, which `make transactions` runs. They take
// minutes, so without the flag -transactions.size only a short form runs.
package transactions
