package resp

func operatorCommands() commandSet { return commandSet{} }
