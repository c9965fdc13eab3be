// Package timed is a workload for tests of backups and sites. It draws leases, locks, claims, delays and large values, and jumps of
// the members' clocks. The client's own record then judges a restored or promoted grid: nothing may end early, or stay.
package timed
