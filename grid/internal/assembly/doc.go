// Package assembly puts a member together: the node of grid/cluster, the store that keeps the
// record of its partitions, and a pump for each external sink.
//
// The node knows neither pumps nor stores, and they know no cluster. Here they meet: record
// is the node's cluster.Store, and sinks its cluster.Sinks. Package grid calls [Open], and
// sends a [SinkRequest] to whichever member an operator's command concerns.
package assembly
