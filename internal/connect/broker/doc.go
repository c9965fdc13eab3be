// Package broker holds what the Kafka and NATS sinks share, without a driver of either.
//
// An [Encoder] turns a change of an entry into the [Message]s of a [Format]. It is pure: it has no
// clock and does no I/O, and the sink decides where a message goes. [Secret] and [TLS] are the
// connection settings that both sinks read.
//
// docs/kafka.md describes the formats. Consumers depend on them, so fields may be added but never
// changed.
package broker
