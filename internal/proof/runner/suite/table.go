package suite

import "slices"

// Group is the suites of one subject.
type Group struct {
	Title  string
	Suites []Suite
}

// Groups returns the table. Among parts that never ran, `make long` keeps its order.
func Groups() []Group {
	return []Group{
		{"Faults in real processes", faults()},
		{"Models and simulations", simulations()},
		{"Upgrades and scaling", upgrades()},
		{"Transactions, views and backups", data()},
		{"Connectors", connectors()},
		{"Redis", redisPort()},
		{"Applications", applications()},
		{"Security", security()},
		{"Monitoring", monitoring()},
		{"The repository", repository()},
	}
}

// Table returns the suites of all groups.
func Table() []Suite {
	var table []Suite
	for _, g := range Groups() {
		table = slices.Concat(table, g.Suites)
	}
	return table
}
