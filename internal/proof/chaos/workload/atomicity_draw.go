package workload

import "math/rand/v2"

// stepDraft is a step before it has a key and an element: tag and key count within a generation.
type stepDraft struct {
	tag, key int
	appends  bool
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
		steps[at[0]], steps[at[1]] = stepDraft{tag, 0, true}, stepDraft{tag, 1, true}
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
