package grid

import "context"

// Watch creates a watcher for a space; iterate over [Watcher.Events] to start it. It fails with
// ErrInvalid if the cursor belongs to another space or grid. The snapshot includes the archived
// entries of a space with a memory limit.
//
// If the space is dropped, Events yields the changes up to the drop and then ErrNoSpace. A new
// space of the same name needs a new watch.
func (g *Grid) Watch(ctx context.Context, spaceName string, o WatchOptions) (*Watcher, error) {
	return g.handle.Watch(ctx, spaceName, o)
}

// WatchSpaces creates a watcher for several spaces. With no names it watches all spaces, including
// those created later. Within a partition, events arrive in commit order across the spaces, and
// each names its space. Templates and conditions are not supported here; use [Grid.Watch].
//
// A cursor is valid only for the same set of spaces. A cursor for all spaces becomes invalid once
// one of them is dropped.
//
// Dropping a space yields one Dropped event per partition. A watch of several or all spaces then
// continues, and follows a new space of the same name from its creation. It gets no event from a
// partition that the space never reached, because it was dropped right after its creation. A watch of
// one space ends with ErrNoSpace.
func (g *Grid) WatchSpaces(ctx context.Context, names []string, o WatchOptions) (*Watcher, error) {
	return g.handle.WatchSpaces(ctx, names, o)
}
