// Package surface holds on to what users of Spacegrid have built upon. Its test
// compares what there is today with lists in testdata, one line an item:
//
//	go.txt        names that other modules can import, with their signatures
//	commands.txt  command lines and flags, with type and default
//	http.txt      routes, parameters and JSON members, as /openapi.json has them
//	resp.txt      Redis commands with their arity and the places of keys
//	metrics.txt   metrics with their type and labels
//	frames.txt    WebSocket messages with their members
//
// What is new is free. What is listed and gone, or said differently, fails: leave the
// old form beside the new one, as an alias. Where the old one was wrong in itself,
// change its line by hand in the commit that corrects it, with the reason in the
// message. A release takes in what is new:
//
//	go test ./internal/proof/surface -update
//
// which adds lines and removes none. The lists are those of release 0.7.0.
//
// Names and signatures are compared as text: a type that is the same under another
// name counts as a change. How things behave is for the tests of their packages.
package surface
