// Package grid is the Go API of Spacegrid, a replicated, partitioned, in-memory data grid. [Open]
// embeds a member in your process, and [Dial] connects to a remote cluster. Both return a [Grid],
// so the same code runs embedded or remote. A program that only connects can import the smaller
// package grid/client instead.
//
//	g, err := grid.Open(ctx, grid.Config{}) // one member, in memory, no listener
//	if err != nil { … }
//	defer g.Close()
//
//	type Seat struct {
//		ID    string `grid:"id,key"`
//		Row   int    `grid:"row"`
//		Buyer string `grid:"buyer,index"`
//	}
//	seats, err := grid.OpenSpace[Seat](ctx, g, "seats")
//	_, err = seats.Write(ctx, Seat{ID: "A1", Row: 1})
//	seat, err := seats.Read(ctx, "A1")
//	_, err = seats.Change(ctx, "A1", grid.If("buyer = ''"), grid.Set("buyer", "ada"))
//	for seat, err := range seats.Query(ctx, grid.Where("row < ? and buyer = ''", 10)) { … }
//	rows, err := seats.Aggregate(ctx, nil, grid.GroupBy("row"), grid.Count())
//
// Start with [Grid], [Space] and [Entry]. Then see [Mutation] and [If] for atomic server-side
// updates, [Batch] for sending many operations at once, [Watcher] for subscribing to changes, and
// [Handler] for code that runs next to the data. [View] and [Eventual] keep a whole space in the
// memory of this process.
//
// # Structs
//
// Struct tags control how a type's values are stored. [OpenSpace] also derives the definition of
// the space from them:
//
//	type Seat struct {
//		ID      string        `grid:"id,key"`
//		Section string        `grid:"section,index,index=place:1"`
//		Row     int           `grid:"row,index=place:2,ordered"`
//		Price   int           `grid:"price,ordered"`
//		Buyer   string        `grid:"buyer,omitempty"`
//		Hold    time.Duration `grid:"-,lease"`
//		scratch int           // not exported: not stored
//	}
//
// A tag starts with the name of the stored field, which defaults to the Go name. A field named "-"
// is not stored. Options follow the name:
//
//	key           the entry's key: a string, bytes, an integer, or the text of
//	              a type like a UUID; several fields make one key: see Keys
//	auto          a zero key is drawn: see Space.Insert
//	routing       entries with the same value share a partition: see RoutedKey
//	group         orders takes and claims within a partition; use "group,routing"
//	              to order them across the whole space
//	lease         the entry's time to live, set on write: a time.Duration, or the
//	              time.Time at which it expires; zero uses the space's default
//	index         a hash index on this field
//	index=name:n  this field is the n-th field of a compound index
//	ordered       after an index option, that index also supports ranges and OrderBy
//	              on its last field, which must be this one; on its own, an ordered
//	              index on this field
//	unique        no two entries have the same value; unique=name:n for several fields
//	notnull       the field is neither absent nor null
//	maxlen=n      its text has at most n characters
//	references=s  an entry of the space s has it as its key; references=s:n for several
//	              fields, and then ondelete=cascade or ondelete=setnull
//	was=name      the field's former name: both name the same stored field
//	optional      the table of a reader's space may lack its column
//	omitempty     a zero value is not stored, so the field is absent
//	omitzero      the same, but an empty slice or map is stored unless it is nil
//	orzero        filters treat an absent field as zero, as reads do: for fields that
//	              older entries lack, or that have omitempty
//	text          stored as a string, using MarshalText: for UUIDs and addresses
//	decimal       an exact decimal, which OpenSpace declares: for a string, or a type whose
//	              MarshalText writes a number; decimal=12:2 has 12 digits, 2 after the point
//	number        stored as a number, using MarshalText: for big.Int and the like;
//	              a value that a float64 or an integer would round is rejected
//	json          a struct is stored as the value that its MarshalJSON describes
//	nullable      a type like sql.NullString is stored as its value, or as nil
//
// A nested struct is stored as a map. Its fields can be indexed too, under dotted paths. An
// embedded struct without a tag is flattened into the outer struct. Without an option, a type that
// has MarshalBinary or MarshalText is stored as bytes. A struct with only unexported data is stored
// using its MarshalJSON, or as a time if it is defined from time.Time; otherwise it is rejected.
//
// Options for the whole struct go on a blank field:
//
//	_ struct{} `grid:",declare,strict"`
//
//	declare       OpenSpace declares the fields' types, which all ports then enforce
//	strict        mutating a field that the struct lacks is ErrInvalid
//
// # Guarantees
//
// An operation that returns without an error has been committed by a quorum of the partition's
// replicas. In a durable grid, that quorum has it on disk before the call returns. Reads are
// linearizable unless you ask for a local read.
//
// Every operation is retried until its outcome is known or its context ends. Retries are
// deduplicated, so an operation never takes effect twice. An outcome that is still unknown is
// reported as [ErrIndeterminate], never as a failure.
//
// # Limitations
//
// Operations on several partitions are atomic only inside [Grid.Transact] or a [Handler]. Those
// take two more raft rounds if the partitions are in several groups.
package grid
