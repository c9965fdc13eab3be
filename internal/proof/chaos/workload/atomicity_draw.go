package workload

import "math/rand/v2"

// stepDraft is a step before it has a key and an element: tag and key count within a generation.
type stepDraft struct {
	tag, key int
	appends  bool
	// order selects an order key instead: a new one for an append, and for a read the one that was
	// drawn key orders before the latest.
	order bool
	// queue selects the queue instead: an append is a push, and a read is a pop.
	queue bool
}

func drawStep(r *rand.Rand, tag int) stepDraft {
	return stepDraft{tag: tag, key: r.IntN(keysPerTag), appends: r.IntN(2) == 0}
}

func drawOneStep(r *rand.Rand) []stepDraft { return []stepDraft{drawStep(r, r.IntN(generationTags))} }

// drawInPartition draws two or more steps under one hash tag. At least half of the draws append
// to two keys, which is what another request can see a part of.
func drawInPartition(r *rand.Rand) []stepDraft {
	tag := r.IntN(generationTags)
	steps := make([]stepDraft, 2+r.IntN(maxSteps-1))
	for i := range steps {
		steps[i] = drawStep(r, tag)
	}
	if r.IntN(2) == 0 {
		at := r.Perm(len(steps))
		steps[at[0]], steps[at[1]] = stepDraft{tag: tag, key: 0, appends: true}, stepDraft{tag: tag, key: 1, appends: true}
	}
	return steps
}

// drawPipeline draws steps that are mostly under one hash tag, so that keys repeat.
func drawPipeline(r *rand.Rand) []stepDraft {
	steps := drawInPartition(r)
	if r.IntN(2) == 0 {
		steps[r.IntN(len(steps))].tag = r.IntN(generationTags)
	}
	return steps
}

// drawAcrossPartitions draws two or three steps, each under another hash tag. Their commit locks
// one key of a partition and leaves the other free, which is where a request can be cut in two.
func drawAcrossPartitions(r *rand.Rand) []stepDraft {
	var steps []stepDraft
	for _, tag := range r.Perm(generationTags)[:2+r.IntN(generationTags-1)] {
		steps = append(steps, drawStep(r, tag))
	}
	if r.IntN(4) == 0 {
		steps = append(steps, drawStep(r, steps[0].tag))
	}
	return steps
}

// drawReads draws reads of any keys.
func drawReads(r *rand.Rand) []stepDraft {
	steps := drawAcrossPartitions(r)
	for i := range steps {
		steps[i].appends = false
	}
	return steps
}

// drawGuardedAcross draws reads and then one append. A transaction that may refuse reads
// nothing after it has written, since it would report an element that is never committed.
func drawGuardedAcross(r *rand.Rand) []stepDraft { return withAppend(r, drawReads(r)) }

// drawGuardedInPartition draws a read of every key under one hash tag, and then one append.
func drawGuardedInPartition(r *rand.Rand) []stepDraft {
	tag := r.IntN(generationTags)
	steps := make([]stepDraft, 0, keysPerTag+1)
	for _, key := range r.Perm(keysPerTag) {
		steps = append(steps, stepDraft{tag: tag, key: key})
	}
	return withAppend(r, steps)
}

func withAppend(r *rand.Rand, reads []stepDraft) []stepDraft {
	return append(reads, stepDraft{tag: reads[0].tag, key: r.IntN(keysPerTag), appends: true})
}

// drawSale draws appends to the hot keys, which are those of the first two hash tags, and mostly
// one to a new order key. Two hot keys come in either order, so that locks can form a cycle.
func drawSale(r *rand.Rand) []stepDraft {
	steps := []stepDraft{{appends: true}}
	switch r.IntN(4) {
	case 0:
		steps = append(steps, stepDraft{tag: 1, appends: true})
	case 1:
		steps = append(steps, stepDraft{tag: r.IntN(2), key: 1, appends: true})
	}
	r.Shuffle(len(steps), func(i, j int) { steps[i], steps[j] = steps[j], steps[i] })
	if r.IntN(4) > 0 {
		steps = append(steps, stepDraft{order: true, appends: true})
	}
	return steps
}

// recentOrders is how far back drawAudit looks. The sales of these orders may still be in progress.
const recentOrders = 8

// drawAudit draws reads of two hot keys and of three recent orders, in any order.
func drawAudit(r *rand.Rand) []stepDraft {
	steps := []stepDraft{{}, {tag: 1}}
	for _, back := range r.Perm(recentOrders)[:3] {
		steps = append(steps, stepDraft{order: true, key: back})
	}
	r.Shuffle(len(steps), func(i, j int) { steps[i], steps[j] = steps[j], steps[i] })
	return steps
}

// drawHotPair draws appends to the two strings of each hot tag, first to the one that sales lock most.
// Or it draws reads of them in the opposite order, which show an append that has overtaken the other.
func drawHotPair(r *rand.Rand) []stepDraft {
	if r.IntN(2) == 0 {
		return []stepDraft{{key: 1}, {}, {tag: 1, key: 1}, {tag: 1}}
	}
	return []stepDraft{{appends: true}, {key: 1, appends: true}, {tag: 1, appends: true}, {tag: 1, key: 1, appends: true}}
}

func drawHotAppend(r *rand.Rand) []stepDraft { return []stepDraft{{tag: r.IntN(2), appends: true}} }

func drawHotRead(r *rand.Rand) []stepDraft { return []stepDraft{{tag: r.IntN(2)}} }

// drawPush draws a push and appends to both hot keys, in any order, as a job queue stores a job.
func drawPush(r *rand.Rand) []stepDraft {
	steps := []stepDraft{{queue: true, appends: true}, {appends: true}, {tag: 1, appends: true}}
	r.Shuffle(len(steps), func(i, j int) { steps[i], steps[j] = steps[j], steps[i] })
	return steps
}

func drawPop(*rand.Rand) []stepDraft { return []stepDraft{{queue: true}} }

// onRecords returns a draw that uses the records of the tags instead of their strings.
func onRecords(draw func(*rand.Rand) []stepDraft) func(*rand.Rand) []stepDraft {
	return func(r *rand.Rand) []stepDraft {
		steps := draw(r)
		for i := range steps {
			if !steps[i].order {
				steps[i].key += keysPerTag
			}
		}
		return steps
	}
}

// oneOf returns a draw that uses one of several.
func oneOf(draws ...func(*rand.Rand) []stepDraft) func(*rand.Rand) []stepDraft {
	return func(r *rand.Rand) []stepDraft { return draws[r.IntN(len(draws))](r) }
}
