package resp

// functionView is what the running transaction knows of the libraries. Those that share a commit share it.
type functionView struct {
	// changed says that the transaction has changed libraries, so that it must read its own writes.
	changed bool
	// found has the library of each function that was called, by its name in lower case.
	found map[string]*script
}
