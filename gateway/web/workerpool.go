package web

import "sync"

// workerPool does jobs in the order of coming, on about as many goroutines as there are processors and
// jobs that block. A goroutine for each would take ten thousand stacks whenever one change is due
// for ten thousand subscribers.
//
// While a job waits, one goroutine has been called and has not begun. That begins when a processor
// is free, as when all others block, and calls the next. The zero value is ready.
type workerPool struct {
	mu       sync.Mutex
	jobs     []func()
	starting bool
	workers  sync.WaitGroup
}

// add does not block.
func (w *workerPool) add(job func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.jobs = append(w.jobs, job)
	w.startWorker()
}

// startWorker sees to it that a goroutine comes for what waits. The caller holds mu.
func (w *workerPool) startWorker() {
	if len(w.jobs) > 0 && !w.starting {
		w.starting = true
		w.workers.Go(w.work)
	}
}

func (w *workerPool) work() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for w.starting = false; len(w.jobs) > 0; w.mu.Lock() {
		job := w.jobs[0]
		w.jobs[0], w.jobs = nil, w.jobs[1:]
		w.startWorker()
		w.mu.Unlock()
		job()
	}
}

// wait returns when all jobs are done. None may be added meanwhile.
func (w *workerPool) wait() { w.workers.Wait() }
