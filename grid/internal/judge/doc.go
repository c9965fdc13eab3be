// Package judge lets the database decide a transaction before the grid commits it.
//
// A transaction sends its writes to the host of its reader's sink with [Ask]. The [Host] has the sink write them in an open
// transaction of the database. If that succeeds, the transaction commits in the grid as any other does, and reports the outcome
// with [Approval.End]. The host keeps the rows or rolls them back, takes the next proposal, and at last commits the database.
//
// So a refused transaction has never been visible, and nothing is undone. The grid's commit remains the decision: if the
// database loses its open transaction, the sink writes the committed changes in the ordinary way.
//
// A verdict holds only while the database has every transaction that was approved before. Three rules ensure that:
//
//   - A round begins when the sink has all commits so far.
//   - One approval is outstanding at a time.
//   - An approved commit checks the version of a fence entry. A host writes that before its first round, and whenever it has given
//     up on an approval, so that no such commit can come later.
package judge
