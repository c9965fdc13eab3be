package web

import "sync"

// crew does jobs in the order of coming, on about as many goroutines as there are processors and
// jobs that block. A goroutine for each would take ten thousand stacks whenever one change is due
// for ten thousand subscribers.
//
// While a job waits, one goroutine has been called and has not begun. That begins when a processor
// is free, as when all others block, and calls the next. The zero value is ready.
type crew struct {
	mu      sync.Mutex
	jobs    []func()
	called  bool
	working sync.WaitGroup
}

// add does not block.
func (w *crew) add(job func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.jobs = append(w.jobs, job)
	w.call()
}

// call sees to it that a goroutine comes for what waits. The caller holds mu.
func (w *crew) call() {
	if len(w.jobs) > 0 && !w.called {
		w.called = true
		w.working.Go(w.work)
	}
}

func (w *crew) work() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for w.called = false; len(w.jobs) > 0; w.mu.Lock() {
		job := w.jobs[0]
		w.jobs[0], w.jobs = nil, w.jobs[1:]
		w.call()
		w.mu.Unlock()
		job()
	}
}

// wait returns when all jobs are done. None may be added meanwhile.
func (w *crew) wait() { w.working.Wait() }
