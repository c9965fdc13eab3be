// Package limits fills the memory and the disks of real members, and measures what an entry takes of both. It has only
// tests, under the build tag proof. They run with -limits, since each writes some gigabytes: see make limits.
package limits
