package replica

import (
	"context"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// pipelineDepth is the maximum number of AppendEntries requests in flight in a pipeline. Two are
// enough to overlap building a request with waiting for the previous one. More would only make the
// batches smaller.
const pipelineDepth = 2

// appendPipeline sends AppendEntries requests without waiting for each reply.
//
// Raft counts every future that it receives as contact with the follower, even a failed one. So a
// failed future is never delivered. The pipeline breaks instead, and raft finds out on its next
// AppendEntries, at the latest after the commit timeout.
type appendPipeline struct {
	g      *GroupTransport
	id     raft.ServerID
	target raft.ServerAddress

	// floor is called before a request is sent. Its result is passed to validate along with the
	// reply, before raft sees the reply. An error from either breaks the pipeline. Both are nil or
	// set before the first request.
	floor    func(*raft.AppendEntriesRequest) (uint64, error)
	validate func(floor uint64, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error

	// shouldSkip reports whether a request can be skipped, and may delay a request that has no new
	// information. It is nil or set before the first request.
	shouldSkip func(*raft.AppendEntriesRequest) bool
	// afterEntries is called when entries up to end have been sent, and may delay the next request. It is nil or set
	// before the first request.
	afterEntries func(end uint64)

	ctx    context.Context // canceled by Close and by the first failure
	cancel context.CancelFunc
	wg     sync.WaitGroup
	slots  chan struct{}
	sent   chan *appendFuture
	done   chan raft.AppendFuture
}

// AppendEntriesPipeline starts a pipeline. Raft closes it.
func (g *GroupTransport) AppendEntriesPipeline(id raft.ServerID, target raft.ServerAddress) (raft.AppendPipeline, error) {
	p, err := g.pipeline(id, target)
	if err != nil {
		return nil, err
	}
	return p, nil
}

func (g *GroupTransport) pipeline(id raft.ServerID, target raft.ServerAddress) (*appendPipeline, error) {
	if g.ctx.Err() != nil {
		return nil, ErrTransportClosed
	}
	p := &appendPipeline{
		g: g, id: id, target: target,
		slots: make(chan struct{}, pipelineDepth),
		sent:  make(chan *appendFuture, pipelineDepth),
		done:  make(chan raft.AppendFuture, pipelineDepth),
	}
	p.ctx, p.cancel = context.WithCancel(g.ctx)
	p.wg.Go(p.receive)
	return p, nil
}

// AppendEntries sends a request, and blocks while pipelineDepth requests are in flight. Like
// GroupTransport.AppendEntries, it may truncate args.Entries. A skipped request returns no future,
// which is fine because raft only uses the futures from Consumer.
func (p *appendPipeline) AppendEntries(args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	// Never skip while a request is in flight. During a leadership transfer, raft sends requests in
	// a loop until the follower has caught up, and only the slots keep that loop from spinning.
	if p.shouldSkip != nil && p.shouldSkip(args) && len(p.slots) == 0 && p.ctx.Err() == nil {
		return nil, nil
	}
	select {
	case p.slots <- struct{}{}:
	case <-p.ctx.Done():
	}
	if p.ctx.Err() != nil {
		return nil, raft.ErrPipelineShutdown
	}
	var floor uint64
	if p.floor != nil {
		var err error
		if floor, err = p.floor(args); err != nil {
			p.cancel()
			return nil, err
		}
	}
	ctx, cancel := context.WithTimeout(p.ctx, p.g.t.cfg.StaleAfter)
	defer cancel()
	call, err := p.g.startAppend(ctx, p.id, p.target, args)
	if err != nil {
		p.cancel()
		return nil, err
	}
	f := &appendFuture{call: call, floor: floor, args: args, resp: resp, ready: make(chan struct{})}
	p.sent <- f
	if p.afterEntries != nil && len(args.Entries) > 0 {
		p.afterEntries(args.PrevLogEntry + uint64(len(args.Entries)))
	}
	if p.ctx.Err() != nil {
		p.abandon() // receive may have exited before f was queued
	}
	return f, nil
}

// Consumer returns the futures that have succeeded, in order.
func (p *appendPipeline) Consumer() <-chan raft.AppendFuture { return p.done }

// Close fails the requests in flight and waits for the receiver. Closing twice is harmless.
func (p *appendPipeline) Close() error {
	p.cancel()
	p.wg.Wait()
	return nil
}

// receive completes the futures in the order of sending, until one fails.
func (p *appendPipeline) receive() {
	defer p.cancel()
	for {
		select {
		case f := <-p.sent:
			ctx, cancel := context.WithDeadline(p.ctx, f.call.started.Add(f.call.stale))
			err := f.call.wait(ctx, f.resp)
			cancel()
			if err == nil && p.validate != nil {
				err = p.validate(f.floor, f.args, f.resp)
			}
			f.respond(err)
			if err != nil {
				p.abandon()
				return
			}
			<-p.slots
			select {
			case p.done <- f:
			case <-p.ctx.Done():
			}
		case <-p.ctx.Done():
			p.abandon()
			return
		}
	}
}

// abandon fails the futures that receive will not complete.
func (p *appendPipeline) abandon() {
	for {
		select {
		case f := <-p.sent:
			f.respond(raft.ErrPipelineShutdown)
		default:
			return
		}
	}
}

// appendFuture is one AppendEntries of a pipeline.
type appendFuture struct {
	call  *appendCall
	floor uint64
	args  *raft.AppendEntriesRequest
	resp  *raft.AppendEntriesResponse
	err   error
	ready chan struct{}
}

func (f *appendFuture) respond(err error) {
	f.err = err
	close(f.ready)
}

// Error waits for the reply.
func (f *appendFuture) Error() error {
	<-f.ready
	return f.err
}

func (f *appendFuture) Start() time.Time                      { return f.call.started }
func (f *appendFuture) Request() *raft.AppendEntriesRequest   { return f.args }
func (f *appendFuture) Response() *raft.AppendEntriesResponse { return f.resp }
