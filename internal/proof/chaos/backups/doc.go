// Package backups tests and measures scheduled backups with member processes, and with SeaweedFS as the
// S3 storage. Run make backups or make backups-bench. Without SeaweedFS, a short form backs up to a directory.
package backups
