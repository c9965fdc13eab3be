// Package tpcb is pgbench's TPC-B-like transaction as a processing unit. Its keys have no hash tags, so
// the four entries of a transaction are usually in four partitions. Package bench loads and measures it.
package tpcb
