package grid

import (
	"fmt"
	"slices"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/service/hosting"
)

// AllowPartialQuery declares that this handler run intends to search a space only in the request's
// partition. In a handler, [Tx.Query] and [Tx.First] never search other partitions. If the space
// has no routing field the member logs a warning about that, unless AllowPartialQuery was called
// first. It changes no result, and has no effect in [Grid.Transact].
func (tx *Tx) AllowPartialQuery(spaceName string) {
	if !slices.Contains(tx.partial, spaceName) {
		tx.partial = append(tx.partial, spaceName)
	}
}

// warnOfPartialSearch warns, once for each handler and space, of a search that silently misses
// the matches in other partitions. With a routing field such a search is refused instead.
func (s *partitionSource) warnOfPartialSearch(def *space.Definition) {
	if def.Routing != "" || def.Together || s.run.scope.Scatter || slices.Contains(s.tx.partial, def.Name) {
		return
	}
	topic := hosting.Topic{Space: def.Name}
	if task := s.run.scope.Task; !task.Warned(topic) && s.view.Partitions() > 1 {
		task.WarnOnce(topic, "a handler searches a space without a routing field, and finds only the entries in the partition of its request",
			"space", def.Name, "partitions", s.view.Partitions(),
			"hint", "give the space a routing field, or search outside of the transaction; if one partition is meant, call s.tx.AllowPartialQuery first")
	}
}

// crossPartitionError is ErrCrossPartition with a message for handlers.
type crossPartitionError struct{ text string }

func (e *crossPartitionError) Error() string { return e.text }

func (e *crossPartitionError) Unwrap() error { return ErrCrossPartition }

// checkPartition returns ErrCrossPartition for a key outside the partition of the handler's request.
func (r *handlerRun) checkPartition(def *space.Definition, key []byte, partitions int) error {
	if def.PartitionOf(key, partitions) != r.call.Partition {
		return r.foreignKey(def, key)
	}
	return nil
}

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
			"(give both the same routing value or {tag}, pass the value in the request, add the method with HandleAcross, or use Transact in the caller or in a job)",
		key, def.Name, r.call.Key, r.scope.Task)}
}

// foreignSearch is the error for a filter whose matches may lie in other partitions.
func (r *handlerRun) foreignSearch(def *space.Definition) error {
	if def.Together {
		return r.foreignSpace(def)
	}
	return &crossPartitionError{fmt.Sprintf(
		"grid: matches in space %q may lie in another partition than the request's key %.128q, and %s can search only that one "+
			"(fix the routing field %q to the request's value in the filter, or use Transact in the caller or in a job)",
		def.Name, r.call.Key, r.scope.Task, def.Routing)}
}

// foreignSpace is the error for a space whose keys are kept together in another partition.
func (r *handlerRun) foreignSpace(def *space.Definition) error {
	return &crossPartitionError{fmt.Sprintf(
		"grid: space %[1]q keeps its keys together in another partition than the request's key %.128[2]q, and a handler can use only that one "+
			"(put {%[1]s} into the request's key, or add the method with HandleAcross)", def.Name, r.call.Key)}
}

// foreignToPart is the error for a key outside the partition of a part.
func (r *handlerRun) foreignToPart(spaceName string, key []byte) error {
	return &crossPartitionError{fmt.Sprintf(
		"grid: key %.128q of space %q lies outside partition %d, which this part of %s runs in (skip the key: another part has it)",
		key, spaceName, r.call.Partition, r.scope.Task)}
}
