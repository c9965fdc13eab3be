package resp

func dumpCommands() commandSet { return commandSet{} }
