// Package backup writes a whole grid at one moment as a stream, and turns such a stream into a store
// that a member can start from.
//
// A backup has every partition, so it does not depend on the members that it came from. It holds no
// prepared transaction: one that was committed at that moment is in its entries, and any other is not.
// docs/format/backup.md describes the format.
package backup
