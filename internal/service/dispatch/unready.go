package dispatch

import (
	"maps"
	"slices"
)

// Unready calls each for the instances in this process and in its workers that say why they take no calls. Those that
// are stopping are left out. each must not block or use the dispatcher.
func (d *Dispatcher) Unready(each func(unit, instance, why string)) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(d.units)) {
		if h := d.units[name].hosted; h != nil && !h.stopping && d.leaving.Err() == nil {
			if _, err := h.ready(); err != nil {
				each(name, d.identity.Name, err.Error())
			}
		}
		for l := range d.workers {
			if in, ok := l.samples[name]; ok && in.State == Unready {
				each(name, in.Name, in.Why)
			}
		}
	}
}
