package live

import "sync"

// workerPool runs jobs in FIFO order, on about one goroutine per processor plus one per blocked
// job. A goroutine per job would need ten thousand stacks whenever one change goes to ten thousand
// subscribers.
//
// While jobs are queued, exactly one worker has been started but is not running yet. It runs when a
// processor is free, for example because all other workers are blocked, and then starts the next
// worker. The zero value is ready to use.
type workerPool struct {
	mu       sync.Mutex
	jobs     []func()
	starting bool
	workers  sync.WaitGroup
}

// add queues a job. It does not block.
func (w *workerPool) add(job func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.jobs = append(w.jobs, job)
	w.startWorker()
}

// startWorker starts a worker if jobs are queued and no worker is already starting. The caller
// holds mu.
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

// wait blocks until all jobs have finished. Do not add jobs concurrently.
func (w *workerPool) wait() { w.workers.Wait() }
