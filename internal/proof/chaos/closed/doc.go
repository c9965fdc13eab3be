// Package closed puts closed grids of real processes to the test: intruders, changes under load,
// wrong passwords, the clients of other languages, and what it all costs. It has tests only, which
// make security-faults runs. They speak to nothing but what they have started on loopback.
package closed
