package resp

// The commands on structures and bits, and their rights.

// The groups of these commands.
const (
	listGroup      Group = "list"
	setGroup       Group = "set"
	sortedSetGroup Group = "sorted-set"
	streamGroup    Group = "stream"
	bitmapGroup    Group = "bitmap"
)

var structureGroups = []Group{listGroup, setGroup, sortedSetGroup, streamGroup, bitmapGroup}

// blocking is the flag of a command that may wait for elements.
const blocking Flags = 1 << 24

// The commands by the right that they need on their keys. Those that store need only to read their sources.
const (
	structureReads = `bitcount bitfield_ro bitpos getbit lcs sort_ro lindex llen lpos lrange
		scard sdiff sinter sintercard sismember smembers smismember srandmember sscan sunion
		zcard zcount zdiff zinter zintercard zlexcount zmscore zrandmember zrange zrangebylex zrangebyscore zrank
		zrevrange zrevrangebylex zrevrangebyscore zrevrank zscan zscore zunion
		xinfo|consumers xinfo|groups xinfo|stream xlen xpending xrange xread xrevrange`
	structureTakes = `blmpop blpop brpop lmpop lpop rpop spop bzmpop bzpopmax bzpopmin zmpop zpopmax zpopmin
		xack xautoclaim xclaim xreadgroup`
	structureWrites = `bitfield setbit move sort blmove brpoplpush linsert lmove lpush lpushx lrem lset ltrim rpoplpush rpush rpushx
		sadd smove srem zadd zincrby zrem zremrangebylex zremrangebyrank zremrangebyscore
		xadd xdel xgroup|create xgroup|createconsumer xgroup|delconsumer xgroup|destroy xgroup|setid xsetid xtrim`
	structureStores = `bitop sdiffstore sinterstore sunionstore zdiffstore zinterstore zrangestore zunionstore`
)

func structureCommands() []Spec {
	return []Spec{
		{"bitcount", -2, ReadOnly, firstKey, bitmapGroup, "2.6.0", "Counts the bits that are set in a string.", nil},
		{"bitfield", -2, Write | DenyOOM, firstKey, bitmapGroup, "3.2.0", "Reads, sets and increments integers at bit offsets of a string.", nil},
		{"bitfield_ro", -2, readFast, firstKey, bitmapGroup, "6.0.0", "Reads integers at bit offsets of a string.", nil},
		{"bitop", -4, Write | DenyOOM, bitopKeys, bitmapGroup, "2.6.0", "Stores the AND, OR, XOR or NOT of strings.", nil},
		{"bitpos", -3, ReadOnly, firstKey, bitmapGroup, "2.8.7", "Returns the position of the first 1 or 0 in a string.", nil},
		{"getbit", 3, readFast, firstKey, bitmapGroup, "2.2.0", "Returns one bit of a string.", nil},
		{"setbit", 4, Write | DenyOOM, firstKey, bitmapGroup, "2.2.0", "Sets one bit of a string.", nil},

		{"move", 3, writeFast, firstKey, Generic, "1.0.0", "Moves a key to another database.", nil},
		{"sort", -2, Write | DenyOOM | MovableKeys | Dangerous, sortKeys, Generic, "1.0.0", "Sorts a list, set or sorted set, and may store the result.", nil},
		{"sort_ro", -2, ReadOnly | MovableKeys | Dangerous, firstKey, Generic, "7.0.0", "Sorts a list, set or sorted set.", nil},

		{"blmove", 6, Write | DenyOOM | blocking, twoKeys, listGroup, "6.2.0", "Moves an item from one list to another, and may wait for it.", nil},
		{"blmpop", -5, Write | blocking | MovableKeys, waitedCountedKeys, listGroup, "7.0.0", "Pops items from the first list that has any, and may wait for them.", nil},
		{"blpop", -3, Write | blocking, waitedKeys, listGroup, "2.0.0", "Pops the first item of the first list that has one, and may wait for it.", nil},
		{"brpop", -3, Write | blocking, waitedKeys, listGroup, "2.0.0", "Pops the last item of the first list that has one, and may wait for it.", nil},
		{"brpoplpush", 4, Write | DenyOOM | blocking, twoKeys, listGroup, "2.2.0", "Moves the last item of a list to the front of another, and may wait for it.", nil},
		{"lindex", 3, ReadOnly, firstKey, listGroup, "1.0.0", "Returns the item at an index.", nil},
		{"linsert", 5, Write | DenyOOM, firstKey, listGroup, "2.2.0", "Inserts an item before or after another.", nil},
		{"llen", 2, readFast, firstKey, listGroup, "1.0.0", "Returns the length of a list.", nil},
		{"lmove", 5, Write | DenyOOM, twoKeys, listGroup, "6.2.0", "Moves an item from one list to another.", nil},
		{"lmpop", -4, Write | MovableKeys, countedKeys, listGroup, "7.0.0", "Pops items from the first list that has any.", nil},
		{"lpop", -2, writeFast, firstKey, listGroup, "1.0.0", "Removes and returns the first items of a list.", nil},
		{"lpos", -3, ReadOnly, firstKey, listGroup, "6.0.6", "Returns the indexes of the items with a value.", nil},
		{"lpush", -3, addFast, firstKey, listGroup, "1.0.0", "Adds items to the front of a list.", nil},
		{"lpushx", -3, addFast, firstKey, listGroup, "2.2.0", "Adds items to the front of a list that exists.", nil},
		{"lrange", 4, ReadOnly, firstKey, listGroup, "1.0.0", "Returns a range of a list.", nil},
		{"lrem", 4, Write, firstKey, listGroup, "1.0.0", "Removes the items with a value.", nil},
		{"lset", 4, Write | DenyOOM, firstKey, listGroup, "1.0.0", "Replaces the item at an index.", nil},
		{"ltrim", 4, Write, firstKey, listGroup, "1.0.0", "Keeps only a range of a list.", nil},
		{"rpop", -2, writeFast, firstKey, listGroup, "1.0.0", "Removes and returns the last items of a list.", nil},
		{"rpoplpush", 3, Write | DenyOOM, twoKeys, listGroup, "1.2.0", "Moves the last item of a list to the front of another.", nil},
		{"rpush", -3, addFast, firstKey, listGroup, "1.0.0", "Adds items to the end of a list.", nil},
		{"rpushx", -3, addFast, firstKey, listGroup, "2.2.0", "Adds items to the end of a list that exists.", nil},

		{"sadd", -3, addFast, firstKey, setGroup, "1.0.0", "Adds members to a set.", nil},
		{"scard", 2, readFast, firstKey, setGroup, "1.0.0", "Returns the number of members of a set.", nil},
		{"sdiff", -2, ReadOnly, allKeys, setGroup, "1.0.0", "Returns the difference of sets.", nil},
		{"sdiffstore", -3, Write | DenyOOM, allKeys, setGroup, "1.0.0", "Stores the difference of sets.", nil},
		{"sinter", -2, ReadOnly, allKeys, setGroup, "1.0.0", "Returns the intersection of sets.", nil},
		{"sintercard", -3, ReadOnly | MovableKeys, countedKeys, setGroup, "7.0.0", "Counts the intersection of sets.", nil},
		{"sinterstore", -3, Write | DenyOOM, allKeys, setGroup, "1.0.0", "Stores the intersection of sets.", nil},
		{"sismember", 3, readFast, firstKey, setGroup, "1.0.0", "Tells whether a set has a member.", nil},
		{"smembers", 2, ReadOnly, firstKey, setGroup, "1.0.0", "Returns all members of a set.", nil},
		{"smismember", -3, readFast, firstKey, setGroup, "6.2.0", "Tells which of some members a set has.", nil},
		{"smove", 4, writeFast, twoKeys, setGroup, "1.0.0", "Moves a member from one set to another.", nil},
		{"spop", -2, writeFast, firstKey, setGroup, "1.0.0", "Removes and returns random members of a set.", nil},
		{"srandmember", -2, ReadOnly, firstKey, setGroup, "1.0.0", "Returns random members of a set.", nil},
		{"srem", -3, writeFast, firstKey, setGroup, "1.0.0", "Removes members from a set.", nil},
		{"sscan", -3, ReadOnly, firstKey, setGroup, "2.8.0", "Goes through the members of a set in steps.", nil},
		{"sunion", -2, ReadOnly, allKeys, setGroup, "1.0.0", "Returns the union of sets.", nil},
		{"sunionstore", -3, Write | DenyOOM, allKeys, setGroup, "1.0.0", "Stores the union of sets.", nil},

		{"bzmpop", -5, Write | blocking | MovableKeys, waitedCountedKeys, sortedSetGroup, "7.0.0", "Pops members from the first sorted set that has any, and may wait for them.", nil},
		{"bzpopmax", -3, Write | blocking | Fast, waitedKeys, sortedSetGroup, "5.0.0", "Pops the highest member of the first sorted set that has one, and may wait for it.", nil},
		{"bzpopmin", -3, Write | blocking | Fast, waitedKeys, sortedSetGroup, "5.0.0", "Pops the lowest member of the first sorted set that has one, and may wait for it.", nil},
		{"zadd", -4, addFast, firstKey, sortedSetGroup, "1.2.0", "Adds members to a sorted set, or changes their scores.", nil},
		{"zcard", 2, readFast, firstKey, sortedSetGroup, "1.2.0", "Returns the number of members of a sorted set.", nil},
		{"zcount", 4, readFast, firstKey, sortedSetGroup, "2.0.0", "Counts the members in a range of scores.", nil},
		{"zdiff", -3, ReadOnly | MovableKeys, countedKeys, sortedSetGroup, "6.2.0", "Returns the difference of sorted sets.", nil},
		{"zdiffstore", -4, Write | DenyOOM | MovableKeys, storeKeys, sortedSetGroup, "6.2.0", "Stores the difference of sorted sets.", nil},
		{"zincrby", 4, addFast, firstKey, sortedSetGroup, "1.2.0", "Adds to the score of a member.", nil},
		{"zinter", -3, ReadOnly | MovableKeys, countedKeys, sortedSetGroup, "6.2.0", "Returns the intersection of sorted sets.", nil},
		{"zintercard", -3, ReadOnly | MovableKeys, countedKeys, sortedSetGroup, "7.0.0", "Counts the intersection of sorted sets.", nil},
		{"zinterstore", -4, Write | DenyOOM | MovableKeys, storeKeys, sortedSetGroup, "2.0.0", "Stores the intersection of sorted sets.", nil},
		{"zlexcount", 4, readFast, firstKey, sortedSetGroup, "2.8.9", "Counts the members in a lexicographic range.", nil},
		{"zmpop", -4, Write | MovableKeys, countedKeys, sortedSetGroup, "7.0.0", "Pops members from the first sorted set that has any.", nil},
		{"zmscore", -3, readFast, firstKey, sortedSetGroup, "6.2.0", "Returns the scores of several members.", nil},
		{"zpopmax", -2, writeFast, firstKey, sortedSetGroup, "5.0.0", "Removes and returns the members with the highest scores.", nil},
		{"zpopmin", -2, writeFast, firstKey, sortedSetGroup, "5.0.0", "Removes and returns the members with the lowest scores.", nil},
		{"zrandmember", -2, ReadOnly, firstKey, sortedSetGroup, "6.2.0", "Returns random members of a sorted set.", nil},
		{"zrange", -4, ReadOnly, firstKey, sortedSetGroup, "1.2.0", "Returns a range of members by rank, score or name.", nil},
		{"zrangebylex", -4, ReadOnly, firstKey, sortedSetGroup, "2.8.9", "Returns the members in a lexicographic range.", nil},
		{"zrangebyscore", -4, ReadOnly, firstKey, sortedSetGroup, "1.0.5", "Returns the members in a range of scores.", nil},
		{"zrangestore", -5, Write | DenyOOM, twoKeys, sortedSetGroup, "6.2.0", "Stores a range of a sorted set.", nil},
		{"zrank", 3, readFast, firstKey, sortedSetGroup, "2.0.0", "Returns the rank of a member, from the lowest score.", nil},
		{"zrem", -3, writeFast, firstKey, sortedSetGroup, "1.2.0", "Removes members from a sorted set.", nil},
		{"zremrangebylex", 4, Write, firstKey, sortedSetGroup, "2.8.9", "Removes the members in a lexicographic range.", nil},
		{"zremrangebyrank", 4, Write, firstKey, sortedSetGroup, "2.0.0", "Removes the members in a range of ranks.", nil},
		{"zremrangebyscore", 4, Write, firstKey, sortedSetGroup, "1.2.0", "Removes the members in a range of scores.", nil},
		{"zrevrange", -4, ReadOnly, firstKey, sortedSetGroup, "1.2.0", "Returns a range of members by rank, from the highest score.", nil},
		{"zrevrangebylex", -4, ReadOnly, firstKey, sortedSetGroup, "2.8.9", "Returns the members in a lexicographic range, in reverse.", nil},
		{"zrevrangebyscore", -4, ReadOnly, firstKey, sortedSetGroup, "2.2.0", "Returns the members in a range of scores, in reverse.", nil},
		{"zrevrank", 3, readFast, firstKey, sortedSetGroup, "2.0.0", "Returns the rank of a member, from the highest score.", nil},
		{"zscan", -3, ReadOnly, firstKey, sortedSetGroup, "2.8.0", "Goes through the members of a sorted set in steps.", nil},
		{"zscore", 3, readFast, firstKey, sortedSetGroup, "1.2.0", "Returns the score of a member.", nil},
		{"zunion", -3, ReadOnly | MovableKeys, countedKeys, sortedSetGroup, "6.2.0", "Returns the union of sorted sets.", nil},
		{"zunionstore", -4, Write | DenyOOM | MovableKeys, storeKeys, sortedSetGroup, "2.0.0", "Stores the union of sorted sets.", nil},

		{"xack", -4, writeFast, firstKey, streamGroup, "5.0.0", "Acknowledges pending entries of a consumer group.", nil},
		{"xadd", -5, addFast, firstKey, streamGroup, "5.0.0", "Appends an entry to a stream, and may trim it.", nil},
		{"xautoclaim", -6, writeFast, firstKey, streamGroup, "6.2.0", "Finds pending entries that are idle, and gives them to a consumer.", nil},
		{"xclaim", -6, writeFast, firstKey, streamGroup, "5.0.0", "Gives pending entries to another consumer.", nil},
		{"xdel", -3, writeFast, firstKey, streamGroup, "5.0.0", "Removes entries from a stream.", nil},
		{"xgroup", -2, 0, noKeys, streamGroup, "5.0.0", "Commands about consumer groups.", []Spec{
			{"xgroup|create", -5, Write | DenyOOM, subKey, streamGroup, "5.0.0", "Creates a consumer group.", nil},
			{"xgroup|createconsumer", 5, Write | DenyOOM, subKey, streamGroup, "6.2.0", "Creates a consumer in a group.", nil},
			{"xgroup|delconsumer", 5, Write, subKey, streamGroup, "5.0.0", "Removes a consumer and its pending entries.", nil},
			{"xgroup|destroy", 4, Write, subKey, streamGroup, "5.0.0", "Removes a consumer group.", nil},
			{"xgroup|help", 2, anytime, noKeys, streamGroup, "5.0.0", "Lists the subcommands.", nil},
			{"xgroup|setid", -5, Write, subKey, streamGroup, "5.0.0", "Sets the last entry that a group has read.", nil},
		}},
		{"xinfo", -2, 0, noKeys, streamGroup, "5.0.0", "Commands that describe streams.", []Spec{
			{"xinfo|consumers", 4, ReadOnly, subKey, streamGroup, "5.0.0", "Describes the consumers of a group.", nil},
			{"xinfo|groups", 3, ReadOnly, subKey, streamGroup, "5.0.0", "Describes the consumer groups of a stream.", nil},
			{"xinfo|help", 2, anytime, noKeys, streamGroup, "5.0.0", "Lists the subcommands.", nil},
			{"xinfo|stream", -3, ReadOnly, subKey, streamGroup, "5.0.0", "Describes a stream.", nil},
		}},
		{"xlen", 2, readFast, firstKey, streamGroup, "5.0.0", "Returns the number of entries of a stream.", nil},
		{"xpending", -3, ReadOnly, firstKey, streamGroup, "5.0.0", "Returns the pending entries of a consumer group, or their summary.", nil},
		{"xrange", -4, ReadOnly, firstKey, streamGroup, "5.0.0", "Returns a range of entries.", nil},
		{"xread", -4, ReadOnly | blocking | MovableKeys, streamKeys, streamGroup, "5.0.0", "Returns the entries of streams after given IDs, and may wait for them.", nil},
		{"xreadgroup", -7, Write | blocking | MovableKeys, streamKeys, streamGroup, "5.0.0", "Delivers entries of streams to a consumer, and may wait for them.", nil},
		{"xrevrange", -4, ReadOnly, firstKey, streamGroup, "5.0.0", "Returns a range of entries, in reverse.", nil},
		{"xsetid", -3, addFast, firstKey, streamGroup, "5.0.0", "Sets the last ID of a stream.", nil},
		{"xtrim", -4, Write, firstKey, streamGroup, "5.0.0", "Removes the oldest entries of a stream.", nil},

		{"lcs", -3, ReadOnly, twoKeys, Strings, "7.0.0", "Returns the longest common subsequence of two strings.", nil},
	}
}
