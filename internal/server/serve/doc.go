// Package serve runs a member or a worker as a process. It handles the flags, the client ports and
// the log, and the order of startup and shutdown. Both spacegrid serve and package member use it.
package serve
