package repo

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"sync"
)

// ProbeRace makes raceRounds races, each of racers puts. A storage that lets half of all races through passes once in 256 times.
const (
	raceRounds = 8
	racers     = 4
)

// ProbeRace tests that only one of several concurrent puts of a name succeeds. Some storages check the condition first and write
// later. They pass Probe, but would let a primary overwrite the object that promotes another site.
//
// The races run concurrently, because a storage that locks a name may keep the losers waiting for seconds.
func (r *Repository) ProbeRace(ctx context.Context) error {
	var winners [raceRounds]int
	var errs [raceRounds]error
	var running sync.WaitGroup
	for i := range raceRounds {
		running.Go(func() {
			name := "probe-" + rand.Text()
			winners[i], errs[i] = r.race(ctx, name)
			if err := r.bucket.Delete(ctx, name); errs[i] == nil && err != nil {
				errs[i] = fmt.Errorf("backup: delete %s/%s: %w", r.Place, name, err)
			}
		})
	}
	running.Wait()

	if most := slices.Max(winners[:]); most > 1 {
		return fmt.Errorf("backup: %s has no atomic conditional put: %d concurrent puts of one object all succeeded, so two sites could both be the primary "+
			"(upgrade the storage or use another; it still serves for a backup without --site)", r.Place, most)
	}
	return cmp.Or(errs[:]...)
}

// race puts different contents under one name at once, and counts the puts that succeed.
func (r *Repository) race(ctx context.Context, name string) (winners int, err error) {
	var results [racers]error
	var running sync.WaitGroup
	start := make(chan struct{})
	for i := range results {
		running.Go(func() {
			<-start
			results[i] = r.put(ctx, name, fmt.Append(nil, i))
		})
	}
	close(start)
	running.Wait()
	for _, result := range results {
		if result == nil {
			winners++
		} else if !errors.Is(result, fs.ErrExist) {
			err = result
		}
	}
	return winners, err
}
