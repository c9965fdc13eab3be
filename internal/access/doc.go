// Package access decides who may do what in a closed grid.
//
// The control group agrees on the roster: users, their [Rules] and their tokens. Each member has a
// [Gate] that follows it. A door hands the Gate a name and a secret and gets a [Who], which it puts
// into the context of every request. A Who holds no rights: it looks them up each time, so a
// change takes effect on open connections. What lasts, as a watch does, runs under [Who.While].
//
// The member through which a request enters decides, before anything is proposed. Replicas never
// do, so they cannot disagree. A context without a Who is that of the program itself, which has
// the data in its memory and may do everything. An open grid has no Gate.
package access
