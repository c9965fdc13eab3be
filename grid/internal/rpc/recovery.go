package rpc

// Requests between members about a lost majority. They are JSON, and members of 0.4.6 reject them.
const (
	CallCondition uint8 = 80 // what the member has left, and whether its cluster has a quorum
	CallRecover   uint8 = 81 // makes the member take part in a cold start
)
