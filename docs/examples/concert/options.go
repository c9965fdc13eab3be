package main

import (
	"time"

	"github.com/spacegrid/spacegrid/processingunit"
)

var (
	stockOptions = processingunit.TableOptions{Counters: []string{"sold"}, Bounds: []string{"sold <= seats"}}
	orderOptions = processingunit.TableOptions{NewRowsOnly: true, KeepFor: 24 * time.Hour}
)
