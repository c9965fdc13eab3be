package serve

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"time"
)

const (
	zoneLabel = "topology.kubernetes.io/zone"
	// serviceAccountDir is where Kubernetes mounts a pod's token and the CA of its API server.
	serviceAccountDir = "/var/run/secrets/kubernetes.io/serviceaccount"
	zoneTimeout       = 10 * time.Second
	maxNodeBytes      = 4 << 20 // above the largest object that Kubernetes stores
)

// zone returns the member's zone: that of --zone, or else the label of the node of --zone-from-node.
// A failed request fails the start, because a member without its zone would get the wrong replicas.
func (f *Flags) zone(ctx context.Context, accountDir string, log *slog.Logger) (string, error) {
	if f.Config.Zone != "" || f.zoneNode == "" {
		return f.Config.Zone, nil
	}
	labels, err := nodeLabels(ctx, f.zoneNode, accountDir)
	if err != nil {
		return "", fmt.Errorf("--zone-from-node %s: %w; or set --zone", f.zoneNode, err)
	}
	if labels[zoneLabel] == "" {
		log.Warn("the node has no zone label, so the member has no zone", "node", f.zoneNode, "label", zoneLabel)
	}
	return labels[zoneLabel], nil
}

// nodeLabels reads the labels of a node from the API server of the pod's cluster, with one GET.
func nodeLabels(ctx context.Context, node, accountDir string) (map[string]string, error) {
	host, port := os.Getenv("KUBERNETES_SERVICE_HOST"), os.Getenv("KUBERNETES_SERVICE_PORT")
	if host == "" || port == "" {
		return nil, errors.New("KUBERNETES_SERVICE_HOST and KUBERNETES_SERVICE_PORT are not set: run the member in a pod")
	}
	bearer, tokenErr := Secret(filepath.Join(accountDir, "token"), "")
	ca, caErr := os.ReadFile(filepath.Join(accountDir, "ca.crt"))
	if err := cmp.Or(tokenErr, caErr); err != nil {
		return nil, fmt.Errorf("%w: mount the service account (automountServiceAccountToken)", err)
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(ca) // without a certificate, the handshake fails

	ctx, cancel := context.WithTimeout(ctx, zoneTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://"+net.JoinHostPort(host, port)+"/api/v1/nodes/"+url.PathEscape(node), http.NoBody) //nolint:gosec // the address is that of the pod's API server
	if err != nil {
		return nil, err
	}
	req.Header.Set("Authorization", "Bearer "+bearer)
	req.Header.Set("Accept", "application/json")
	// A bare transport uses no proxy and follows no redirect, so only the API server gets the token.
	transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12}, DisableKeepAlives: true}
	res, err := transport.RoundTrip(req)
	if err != nil {
		return nil, fmt.Errorf("the API server at %s: %w", req.URL.Host, err)
	}
	defer res.Body.Close()
	switch res.StatusCode {
	case http.StatusOK:
	case http.StatusForbidden:
		return nil, errors.New("the service account may not read nodes: bind it to a ClusterRole with the verb get on nodes")
	case http.StatusNotFound:
		return nil, errors.New("there is no such node: pass the pod's spec.nodeName")
	default:
		return nil, fmt.Errorf("the API server answered %s", res.Status)
	}
	var object struct {
		Metadata struct {
			Labels map[string]string `json:"labels"`
		} `json:"metadata"`
	}
	if err := json.NewDecoder(io.LimitReader(res.Body, maxNodeBytes)).Decode(&object); err != nil {
		return nil, fmt.Errorf("the answer of the API server: %w", err)
	}
	return object.Metadata.Labels, nil
}
