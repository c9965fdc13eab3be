// Package surge measures three durable members under overload. It is spacegrid bench surge.
//
// [Run] first measures capacity, the throughput of closed-loop callers. It then offers multiples of that
// rate in an open loop, where requests are sent on a schedule whatever the replies are, and reports goodput:
// the rate of successes within a deadline. With [Config].Greedy it measures the latency of a polite client
// beside clients that loop on an expensive command.
//
// Each surge can be compared, in the same run, with a plain limit on concurrency and with another build. The load
// enters at the members' ports, or at a route of worker processes.
//
// In an open loop, latency and the deadline count from the time at which a request was due. A generator that
// falls behind therefore cannot hide a stall, and the report shows its lag. The generator shares the machine
// with the members, so it speaks RESP and HTTP/1.1 on plain sockets.
//
// Every acknowledged sale must have its order, and no refused sale may have one. Goals for goodput and latency
// are reported, but never fail a run.
package surge
