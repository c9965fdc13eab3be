// Package serve runs a member, or a worker, as a process: its flags, its doors, its log and
// the order in which they begin and end. spacegrid serve and package member are both this.
package serve
