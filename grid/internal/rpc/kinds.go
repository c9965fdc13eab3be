package rpc

// Kinds of requests, in the order of their numbers. The numbers are part of the protocol: never reused or reordered.
const (
	// Between a client and a member.

	CallState     uint8 = 1
	CallHello     uint8 = 2
	CallSubmit    uint8 = 3
	CallRead      uint8 = 4
	CallMatch     uint8 = 5
	CallInvoke    uint8 = 6
	CallControl   uint8 = 7
	CallInspect   uint8 = 8
	CallFollow    uint8 = 9  // a stream
	CallAggregate uint8 = 10 // aggregates entries on the member that holds them
	CallExplain   uint8 = 11
	CallHandOver  uint8 = 12
	CallAwait     uint8 = 13
	CallBrowse    uint8 = 14
	CallView      uint8 = 15 // a request of a view; from LevelOrigins on
	CallViewFeed  uint8 = 16 // a stream for a view
	CallDispatch  uint8 = 17 // a request or a stream about services; from LevelSnapshots on
	CallChannels  uint8 = 18 // publishes, or subscribes as a stream, in the encoding of package pubsub; from LevelStructures on
	CallOperate   uint8 = 24
	CallAgreed    uint8 = 25
	CallParty     uint8 = 26 // a stream: a call batch; from LevelParties on
	CallSnapshot  uint8 = 27 // a snapshot.Request; from LevelSnapshots on
	CallShared    uint8 = 28 // a stream: a call batch with timeouts, for any keys; from LevelIndexChecks on

	// CallFollowStructures is CallFollow for a client that knows structures. The request begins with
	// a byte of flags. An item is cut into frames, since the elements of one command may exceed one. Each frame
	// begins with whether another follows.
	//
	// A client tries it first and falls back to CallFollow, because the level may be raised while a stream is open.
	CallFollowStructures uint8 = 30

	// CallMember is the first of the kinds that are used only between members.
	CallMember uint8 = 32

	CallPropose       uint8 = 32 // a control command, for the control group's leader only
	CallVersion       uint8 = 33 // version of the control state, from the leader only
	CallProbe         uint8 = 34 // a member's identity, and whether the sender may bootstrap the cluster
	CallReport        uint8 = 35 // the durable positions of a group's partitions in the member's store
	CallStored        uint8 = 36 // what the member's store holds
	CallExport        uint8 = 37 // a stream: a partition from the member's store
	CallDigest        uint8 = 38 // the digest of the member's replica of a partition at a mark
	CallQuarantine    uint8 = 39 // tells the member that its replica of a group has diverged
	CallLookup        uint8 = 40 // looks up keys of a partition in the member's store
	CallBrowseStore   uint8 = 41 // pages through a space in the member's store, in key order
	CallLevel         uint8 = 42 // the levels that the member supports, after it has persisted one
	CallControlDigest uint8 = 43 // the digest of the control state, and since when it has been valid
	CallClocks        uint8 = 44 // the current clocks of the member's partitions; from LevelExact on
	CallEnforce       uint8 = 50 // puts the users of this control state into effect; in a secured grid
	CallPositions     uint8 = 51 // the ends of the changelogs of a group, from its leader; from LevelOrigins on

	// About moves and membership, from LevelManaged on.

	CallArrival  uint8 = 60 // to the leader of a move's target: delivers a chunk, or asks for progress
	CallRoom     uint8 = 61 // whether the member has room for a copy of a given size
	CallSurvey   uint8 = 62 // the groups that the member leads, and the copies in progress
	CallReach    uint8 = 63 // whether the member can reach another member
	CallFarewell uint8 = 64 // removal notice: the member was removed or declared lost
	CallKept     uint8 = 65 // the position of a partition in the member's store

	CallProbeDisk uint8 = 66 // how long a sync takes on the member's disk; from LevelOnePhase on
	CallConnector uint8 = 69 // a request to a connector that the member hosts; from LevelOrigins on
	CallRelay     uint8 = 70 // messages and counts of channels, in the encoding of package pubsub; from LevelStructures on

	// About a lost majority. They are JSON, and members of 0.4.6 reject them.

	CallCondition uint8 = 80 // what the member has left, and whether its cluster has a quorum
	CallRecover   uint8 = 81 // makes the member take part in a cold start

	CallPressure uint8 = 90 // how near the sender is to its limits of memory and disk; from LevelOnePhase on

	// About the commit order, from LevelOrdered on.

	CallStamp uint8 = 91 // a commit stamp, from the leader of group 1
	CallOffer uint8 = 92 // the next changes of a group for an ordered sink, from its leader

	// About the use of keys, from LevelEviction on.

	CallUses uint8 = 93 // reports uses: for each, the space as a uvarint and the hash of the key in 8 bytes, little endian
	CallUse  uint8 = 94 // asks a replica's member what it knows of the use of one key
)
