// Package addresses restarts real members at other addresses, including those that other members had. It has
// only tests, under the build tag proof. -addresses.rounds makes them longer.
package addresses
