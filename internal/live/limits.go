package live

import "time"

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

func (l SocketLimits) withDefaults() SocketLimits {
	orDefault(&l.Connections, 10_000)
	orDefault(&l.Hello, 5*time.Second)
	orDefault(&l.FrameBytes, 64<<10)
	orDefault(&l.FramesPerSecond, 2_000)
	orDefault(&l.Ping, 20*time.Second)
	orDefault(&l.Write, 10*time.Second)
	orDefault(&l.Subscriptions, 64)
	orDefault(&l.QueueEvents, 4_096)
	orDefault(&l.QueueBytes, 1<<20)
	orDefault(&l.Slow, 5*time.Second)
	orDefault(&l.Credit, 100_000)
	orDefault(&l.Batch, 10*time.Millisecond)
	orDefault(&l.CursorEvery, 250*time.Millisecond)
	return l
}

func orDefault[T int | time.Duration](field *T, value T) {
	if *field <= 0 {
		*field = value
	}
}
