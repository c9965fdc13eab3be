package grid

// Inside this package an Entry aliases the memory that it came from. On an embedded member that
// is the replica itself: a record, the changelog or a kept answer. So an Entry is copied where it
// is handed to the application. Typed reads decode in place and need no copy.

// detached returns e with a key and a value of its own.
func (e Entry) detached() Entry {
	e.Key, e.Value = copyPair(e.Key, e.Value)
	return e
}

// detachAll replaces each of entries by a copy, and returns them.
func detachAll(entries []Entry) []Entry {
	for i := range entries {
		entries[i] = entries[i].detached()
	}
	return entries
}

// copyPair copies a key and a value with one allocation. Nil stays nil.
func copyPair(key, value []byte) (keyCopy, valueCopy []byte) {
	both := append(append(make([]byte, 0, len(key)+len(value)), key...), value...)
	if key != nil {
		keyCopy = both[:len(key):len(key)]
	}
	if value != nil {
		valueCopy = both[len(key):]
	}
	return keyCopy, valueCopy
}
