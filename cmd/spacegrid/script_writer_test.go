package main

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab"
)

// scriptPartitions is how many partitions the members have whose stores are read.
const scriptPartitions = 8

// scriptStored writes what the store in a folder holds, a line for each space and for
// each key. Whose store it is must not run.
func scriptStored(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 1 {
		ts.Fatalf("usage: stored FOLDER")
	}
	all, err := lab.StoreContent(context.Background(), ts.MkAbs(args[0]), scriptPartitions)
	ts.Check(err)
	for _, name := range slices.Sorted(maps.Keys(all)) {
		fmt.Fprintln(ts.Stdout(), "space", name)
		for _, key := range slices.Sorted(maps.Keys(all[name])) {
			fmt.Fprintf(ts.Stdout(), "%s/%s %s\n", name, key, all[name][key].Value)
		}
	}
}
