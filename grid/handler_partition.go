package grid

import (
	"fmt"
	"slices"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/service/hosting"
)

// AllowPartialQuery makes [Tx.Query] and [Tx.First] search a space only in the partition of the handler's
// request, for the rest of this run. That is much cheaper than a search of all partitions, and right if all
// matches have the {tag} of the request's key. It has no effect on a space with a routing field, in
// [Grid.Transact], or in a method that was added with HandleAcross.
func (tx *Tx) AllowPartialQuery(spaceName string) {
	if !slices.Contains(tx.partial, spaceName) {
		tx.partial = append(tx.partial, spaceName)
	}
}

// searchesHomeOnly reports whether AllowPartialQuery applies to a space.
func (tx *Tx) searchesHomeOnly(def *space.Definition) bool {
	return tx.handler != nil && !tx.handler.wholeQueries && def.Routing == "" && !def.Together && slices.Contains(tx.partial, def.Name)
}

// warnOfPartialSearch warns, once for each handler and space, of a confined search that silently misses
// the matches in other partitions. With a routing field such a search is refused instead.
func (s *groupSource) warnOfPartialSearch(def *space.Definition) {
	if def.Routing != "" || def.Together || s.run.scope.Scatter || slices.Contains(s.tx.partial, def.Name) {
		return
	}
	topic := hosting.Topic{Space: def.Name}
	if task := s.run.scope.Task; !task.Warned(topic) && s.view.Partitions() > 1 {
		task.WarnOnce(topic, "a handler searches a space without a routing field, and finds only the entries in the partition of its request",
			"space", def.Name, "partitions", s.view.Partitions(),
			"hint", "run spacegrid upgrade finish, after which it finds all; if one partition is meant, call tx.AllowPartialQuery first")
	}
}

// finishUpgrade is the advice to a handler that is confined by the level of its grid.
const finishUpgrade = "(run spacegrid upgrade finish, after which it can use all)"

// crossPartitionError is ErrCrossPartition with a message for handlers.
type crossPartitionError struct{ text string }

func (e *crossPartitionError) Error() string { return e.text }

func (e *crossPartitionError) Unwrap() error { return ErrCrossPartition }

// foreignKey is the error for a key outside the partition of the handler's request.
func (r *handlerRun) foreignKey(def *space.Definition, key []byte) error {
	switch {
	case r.scope.Scatter:
		return r.foreignToPart(def.Name, key)
	case def.Together:
		return r.foreignSpace(def)
	}
	return &crossPartitionError{fmt.Sprintf(
		"grid: key %.128q of space %q lies in another partition than the request's key %.128q, and %s can use only that one "+
			finishUpgrade,
		key, def.Name, r.call.Key, r.scope.Task)}
}

// foreignSearch is the error for a filter whose matches may lie in other partitions.
func (r *handlerRun) foreignSearch(def *space.Definition) error {
	if def.Together {
		return r.foreignSpace(def)
	}
	return &crossPartitionError{fmt.Sprintf(
		"grid: matches in space %q may lie in another partition than the request's key %.128q, and %s can search only that one "+
			finishUpgrade,
		def.Name, r.call.Key, r.scope.Task)}
}

// foreignSpace is the error for a space whose keys are kept together in another partition.
func (r *handlerRun) foreignSpace(def *space.Definition) error {
	return &crossPartitionError{fmt.Sprintf(
		"grid: space %[1]q keeps its keys together in another partition than the request's key %.128[2]q, and a handler can use only that one "+
			finishUpgrade, def.Name, r.call.Key)}
}

// foreignToPart is the error for a key outside the partition of a part.
func (r *handlerRun) foreignToPart(spaceName string, key []byte) error {
	return &crossPartitionError{fmt.Sprintf(
		"grid: key %.128q of space %q lies outside partition %d, which this part of %s runs in (skip the key: another part has it)",
		key, spaceName, r.call.Partition, r.scope.Task)}
}
