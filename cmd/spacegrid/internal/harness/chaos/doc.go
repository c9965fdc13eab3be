// Package chaos is the subcommand that puts clusters under faults and judges what their
// clients have recorded. It turns flags into configurations of internal/proof/chaos, which does
// the work, and makes the verdict the status with which the program ends.
package chaos
