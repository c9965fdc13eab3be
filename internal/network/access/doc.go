// Package access authenticates users and authorizes requests in a secured grid.
//
// The control group replicates the user table: users, their [Rules] and their tokens. Each member
// has a [Gate] that follows it. A port passes a user name and a secret to the Gate and gets a
// [Who], the principal, which it puts into the context of every request. A Who looks up its
// permissions on each check, so a change takes effect on open connections. Long-running operations,
// such as watches, run under [Who.While].
//
// The member that receives a request authorizes it before anything is proposed. Replicas never
// authorize, so they cannot disagree. A context without a Who belongs to the program itself, which
// has the data in its memory and has full access. An open grid has no Gate.
package access
