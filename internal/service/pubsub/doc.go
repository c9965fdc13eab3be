// Package pubsub carries messages from publishers to the subscribers on all members. Messages are not
// logged, stored or retried.
//
// # Main types
//
//   - [Bus] is a member's part. It delivers a message to its own subscribers, and relays it to every
//     other member over a link.
//   - [Subscriber] is a changing set of topics on a Bus, whose messages go to a [Receiver].
//   - [Inbox] is a Receiver that queues messages for a reader.
//   - [Client] publishes and subscribes through a member, for a process that has none.
//
// # Design
//
// Messages are broadcast, as in Redis Cluster, so members keep no copy of each other's subscriptions.
// A subscription is therefore in effect everywhere as soon as its own member has it, and counts are
// asked for when they are needed. The price is that every member receives every message.
//
// # Guarantees
//
//   - A subscriber gets a message at most once for each of its topics that match.
//   - When Publish returns, every member that answered in time has queued the message for its
//     subscribers. Messages published one after the other therefore arrive in that order, even if they
//     enter at different members.
//   - A member that does not answer delays publishers once, by relayTimeout. It is skipped until it
//     answers again, and then ends the subscribers of the channels that it has missed. Only the member
//     that skipped it knows those channels, so the notice is lost if that member stops first.
//   - A Bus has no goroutine or timer unless a message or such a notice is on its way.
package pubsub
