package web

import "time"

// Limits bounds the resources and time that clients can make the server spend. A zero field means
// its default.
type Limits struct {
	// HeaderBytes bounds the headers of a request. Default 16 KiB.
	HeaderBytes int
	// HeaderTimeout is how long the headers of a request may take to arrive.
	// Default 5 s, so that slow senders do not hold connections.
	HeaderTimeout time.Duration
	// BodyBytes bounds the body of a request. Default 16 MiB: sixteen entries
	// of the largest size.
	BodyBytes int64
	// BodyTimeout is how long a request may take to arrive, and the time a
	// response has for each part that is written. Default 30 s.
	BodyTimeout time.Duration
	// IdleTimeout is how long a connection may be idle between requests. Default 2 min.
	IdleTimeout time.Duration
	// RequestTimeout is how long a request may wait for the grid. It does not apply to streams.
	// Default 10 s.
	RequestTimeout time.Duration
	// Wait bounds how long a request may ask to wait for an entry. Default 1 min:
	// below what proxies in between allow.
	Wait time.Duration
	// Connections bounds the open connections of listeners that Serve was
	// given. Default 10,000. Further ones get TOO_MANY_CONNECTIONS, as do those that would
	// take a file descriptor reserved for the disk and for other members.
	Connections int
	// BatchEntries bounds the entries of one batch write. Default 10,000.
	BatchEntries int
	// QueryEntries and QueryBytes bound a query that is answered by one object.
	// A streamed one has no bound. Defaults 10,000 and 16 MiB.
	QueryEntries int
	QueryBytes   int
	// DrainTimeout is how long Close lets requests finish. Default 5 s.
	DrainTimeout time.Duration

	Sockets SocketLimits
	Feeds   FeedLimits
}

// FeedLimits bounds the clients that follow changes over plain HTTP. A zero field
// means its default.
type FeedLimits struct {
	// Connections limits the concurrent responses of /v1/changes. Default 1,000.
	Connections int
	// QueueBytes limits the data queued for one client. A single line may exceed it. Default 256
	// KiB.
	QueueBytes int
	// Write is how long a client may take to accept one write of at most QueueBytes before it is
	// disconnected. Default 10 s.
	Write time.Duration
	// Mark is the interval between cursors sent to an idle client. Default 5 s.
	Mark time.Duration
	// CursorEvery is the interval between cursors sent to a busy client. A cursor is sent earlier
	// once QueueBytes have been sent. Default 250 ms.
	CursorEvery time.Duration
	// Quiet is how long no change must arrive before the response ends, for a client that asked not
	// to wait. Default 20 ms.
	Quiet time.Duration
}

// SocketLimits bounds WebSocket connections. A zero field means its default.
type SocketLimits struct {
	// Connections bounds the open WebSocket connections. Default 10,000.
	Connections int
	// Hello is how long a client may take to send its hello message. Default 5 s.
	Hello time.Duration
	// FrameBytes bounds a message of a client. Default 64 KiB.
	FrameBytes int
	// FramesPerSecond is the rate of a client's messages, with a burst of one
	// second's worth. Default 2,000.
	FramesPerSecond int
	// Ping is the interval between pings, with 10% jitter. A client that sends nothing for 2.5
	// intervals is disconnected. Default 20 s.
	Ping time.Duration
	// Write is how long a client may take to accept one write. Default 10 s.
	Write time.Duration
	// Subscriptions of one connection. Default 64.
	Subscriptions int
	// QueueEvents and QueueBytes limit the queue of one subscription. One command may exceed them,
	// because a command is never split. Defaults 4,096 and 1 MiB.
	QueueEvents int
	QueueBytes  int
	// Slow is how long a queue may stay full without progress before its subscription is reset.
	// Default 5 s: long enough for a garbage collection pause in the client, and far below the
	// changelog's retention.
	Slow time.Duration
	// Credit is the most credit that a subscription can have outstanding. Default 100,000.
	Credit int
	// Batch is how long an event may be delayed to batch it with later ones, unless the client sets
	// batch_ms. Default 10 ms.
	Batch time.Duration
	// CursorEvery is the shortest time between two cursors of a busy
	// subscription. A cursor names every partition, so it is not put into every
	// frame. Default 250 ms.
	CursorEvery time.Duration
}

func (l Limits) withDefaults() Limits {
	orDefault(&l.HeaderBytes, 16<<10)
	orDefault(&l.HeaderTimeout, 5*time.Second)
	orDefault(&l.BodyBytes, 16<<20)
	orDefault(&l.BodyTimeout, 30*time.Second)
	orDefault(&l.IdleTimeout, 2*time.Minute)
	orDefault(&l.RequestTimeout, 10*time.Second)
	orDefault(&l.Wait, time.Minute)
	orDefault(&l.Connections, 10_000)
	orDefault(&l.BatchEntries, 10_000)
	orDefault(&l.QueryEntries, 10_000)
	orDefault(&l.QueryBytes, 16<<20)
	orDefault(&l.DrainTimeout, 5*time.Second)
	l.Feeds = l.Feeds.withDefaults()
	return l
}

func (l FeedLimits) withDefaults() FeedLimits {
	orDefault(&l.Connections, 1_000)
	orDefault(&l.QueueBytes, 256<<10)
	orDefault(&l.Write, 10*time.Second)
	orDefault(&l.Mark, 5*time.Second)
	orDefault(&l.CursorEvery, 250*time.Millisecond)
	orDefault(&l.Quiet, 20*time.Millisecond)
	return l
}

func orDefault[T int | int64 | time.Duration](field *T, value T) {
	if *field <= 0 {
		*field = value
	}
}
