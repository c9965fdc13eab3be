// Package pgreaders tests and measures data readers with member processes and a real PostgreSQL.
//
// The tests use pgbench's unaltered tables and the command line, and PostgreSQL gives the verdict:
// a space is exported, and compared with its table by EXCEPT. They need the build tag proof. By
// default they run a short form; `make connectors-postgres` runs every fault, several times.
package pgreaders
