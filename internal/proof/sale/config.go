package sale

import "github.com/spacegrid/spacegrid/processingunit"

// config returns the unit's settings. To build against an older release, remove those that it lacks.
func config() processingunit.Config {
	return processingunit.Config{MethodsOnWorkers: true}
}
