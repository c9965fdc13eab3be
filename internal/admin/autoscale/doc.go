// Package autoscale holds the decisions of the deployment manager as functions of values. It has no
// goroutine, clock or I/O.
//
//   - [Parse] reads a unit's YAML file. Its [Declaration] is the part that is stored in the grid.
//   - [Declaration.Need] turns the measured [Load] into the number of instances that it calls for.
//     Kubernetes reads that number, and so does the local provisioner.
//   - [Decide] paces the way to that number, and takes back a step that did not help.
//   - [Rollout] replaces one version by another, and says when to roll back.
//   - [Status] is what a provisioner publishes about a unit.
//
// Starting and stopping processes is out of scope: see cmd/spacegrid/internal/provision.
package autoscale
