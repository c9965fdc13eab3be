// Package admission is admission control: it decides when a request may begin, and refuses it before any effect if its
// caller could not use the answer.
//
// A member's [Gate] limits concurrency. It has no limit until requests are slow because they queue for a resource. Then
// the limit follows Little's law (limiter.go), and further requests wait in a fair queue (queue.go) instead of in Go's
// scheduler, where raft's heartbeats would wait with them.
//
// Waiting alone slows a closed loop down, and fails nothing. An open loop would fill the queue with requests whose
// callers have left. So the newest goes first while the queue grows steeply (growth.go). Once there is evidence of an
// open loop (shedding.go), the queue is kept short and the excess is refused at once.
//
// Reading and refusing requests takes processor time too, so connections are paced before they parse (pacer.go).
// [LongWork] time-slices work that keeps a processor busy, and a [Quota] limits one client's rates.
//
// A client's [Shield] applies the same rules before calls are sent, so that the excess costs the members nothing. A
// call's context says whether it may be refused (admitted.go).
package admission
