// Package transfer moves entries between a running grid and files, stores or databases.
//
//   - [ImportCommand] reads CSV, JSON lines, workbooks, PostgreSQL tables and Redis dumps.
//   - [ExportCommand] writes JSON lines and Redis dumps.
//   - [LoadStores] and [LoadPostgres] write back what a store or a sink holds, for the subcommands
//     store load, backup load and sink load.
//
// All of them write in bounded batches, so none is atomic. Tables are parsed by the packages table
// and workbook, and dumps by internal/encoding/rdb. Backups of a whole grid are in internal/backup.
package transfer
