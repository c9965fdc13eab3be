package live

import "time"

// SocketLimits is web.SocketLimits, which documents the fields and is converted to it.
type SocketLimits struct {
	Connections     int
	Hello           time.Duration
	FrameBytes      int
	FramesPerSecond int
	Ping            time.Duration
	Write           time.Duration
	Subscriptions   int
	QueueEvents     int
	QueueBytes      int
	Slow            time.Duration
	Credit          int
	Batch           time.Duration
	CursorEvery     time.Duration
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
