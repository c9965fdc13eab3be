package resp

func hyperLogLogCommands() commandSet { return commandSet{} }
