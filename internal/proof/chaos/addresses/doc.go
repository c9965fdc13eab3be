// Package addresses restarts real members at other addresses, including those that other members had. It also
// recovers a secured grid that has lost its majority. It has only tests, under the build tag proof.
// -addresses.rounds makes them longer.
package addresses
