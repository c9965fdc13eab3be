package resp

func geoCommands() commandSet { return commandSet{} }
