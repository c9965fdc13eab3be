// Package sites tests standby sites with real processes: switches, failovers with their tails, a primary that is cut off, kills
// at each step, and the lag that is reported.
//
// Clients run a mixed load, and record when each write began and whether it was acknowledged or refused. That record alone judges
// what the sites hold. make sites runs everything against S3 storage, and make proof a short form against a directory.
package sites
