// Package kubernetes tests the Helm chart and the image on a real Kubernetes: make kubernetes.
//
// The script cluster starts one node in namespaces of its own, and runs the tests there, from the
// root of the repository. Anywhere else they skip. The node enforces neither resource limits nor
// network policies, and has no KEDA, Prometheus Operator or cert-manager.
//
// The logs of all containers are saved in bin/kubernetes-logs.
package kubernetes
