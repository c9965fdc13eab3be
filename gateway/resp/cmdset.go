package resp

// commandSet keeps related commands together: their rows of the command table, their actions, and the rights that
// they need, as names separated by white space.
type commandSet struct {
	specs   []Spec
	actions map[string]commandAction
	needs   map[requiredRight]string
}

func commandSets() []commandSet {
	return []commandSet{dumpCommands(), sentinelCommands(), operatorCommands(), hyperLogLogCommands(), geoCommands(), functionCommands()}
}
