package resp

func sentinelCommands() commandSet { return commandSet{} }
