package resp

func functionCommands() commandSet { return commandSet{} }
