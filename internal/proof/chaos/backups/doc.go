// Package backups tests and measures scheduled backups with member processes, and with SeaweedFS as the S3
// server. Run make backups or make backups-bench.
package backups
