// Package history tells the story of one entry or request: what was called, what it wrote, its timers and jobs, and what the
// tables have made of it.
//
// Nothing is recorded for this. [OfEntry] and [OfRequest] collect what other mechanisms leave behind (collect.go): the changelog with
// the origins of transactions, the queues, the watermarks and dead letters of a reader's sink, the database's trace of
// rejections, and the rows. A pure function makes a [Story] of that (tell.go, outcome.go). The sources are read one after the
// other and reach back differently far, so a story says where each ends, and which did not answer.
//
// In a secured grid it takes the right operate, as dead letters do, and leaves out the spaces that the user may not read.
package history
