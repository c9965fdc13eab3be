//go:build proof

package crowd

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab"
	"github.com/spacegrid/spacegrid/internal/proof/programtest"
)

// The addresses from which the two proxies connect. Nothing else on loopback is a proxy.
const (
	edgeSource     = "127.9.0.1"
	balancerSource = "127.9.0.2"
)

// edgeConfig is that of a CDN. It stores responses although they set a cookie, as RFC 9111 allows. Without a master process,
// nothing outlives a kill.
const edgeConfig = `daemon off;
master_process off;
pid DIR/nginx.pid;
events { worker_connections 4096; }
http {
  access_log off;
  client_body_temp_path DIR/body;
  proxy_temp_path DIR/proxy;
  fastcgi_temp_path DIR/fastcgi;
  uwsgi_temp_path DIR/uwsgi;
  scgi_temp_path DIR/scgi;
  proxy_cache_path DIR/cache keys_zone=pages:1m;
  upstream balancer { server BALANCER; keepalive 64; }
  server {
    listen EDGE backlog=4096;
    location / {
      proxy_pass http://balancer;
      proxy_bind ` + edgeSource + `;
      proxy_http_version 1.1;
      proxy_set_header Connection "";
      proxy_set_header Host $http_host;
      proxy_set_header X-Forwarded-For $proxy_add_x_forwarded_for;
      proxy_cache pages;
      proxy_ignore_headers Set-Cookie;
      add_header Edge-Cache $upstream_cache_status always;
    }
  }
}
`

const balancerConfig = `global
  maxconn 2048
  nbthread 1
cache pages
  total-max-size 4
  max-age 600
defaults
  mode http
  timeout connect 30s
  timeout client 60s
  timeout server 60s
listen shop
  bind BALANCER
  option forwardfor
  balance roundrobin
  source ` + balancerSource + `
  http-request cache-use pages
  http-response cache-store pages
  http-response set-header Balancer-Cache HIT if { res.cache_hit }
`

// proxies are nginx before HAProxy before the workers, each with a cache.
type proxies struct{ edge, balancer string }

func startProxies(t *testing.T, s *site) proxies {
	dir := t.TempDir()
	addrs, err := lab.FreePorts(t.Context(), 2)
	check(t, err)
	p := proxies{edge: addrs[0], balancer: addrs[1]}
	start := func(name, addr, config string, flags ...string) {
		path := filepath.Join(dir, name+".conf")
		check(t, os.WriteFile(path, []byte(strings.NewReplacer("DIR", dir, "EDGE", p.edge, "BALANCER", p.balancer).Replace(config)), 0o600))
		proxy, err := s.lab.Start(name, append(append([]string{programtest.Find(t, name)}, flags...), path)...)
		check(t, err)
		t.Cleanup(func() {
			if proxy.Kill(); t.Failed() {
				t.Logf("%s: %s", name, proxy.Tail())
			}
		})
		check(t, lab.Poll(t.Context(), patience, name+" is ready", func(ctx context.Context) error {
			if !proxy.Running() {
				t.Fatalf("%s has ended", name)
			}
			return ready(ctx, addr)
		}))
	}
	var servers strings.Builder
	for i, w := range s.balancer.workers {
		fmt.Fprintf(&servers, "  server worker%d %s\n", i, w.addr)
	}
	start("haproxy", p.balancer, balancerConfig+servers.String(), "-db", "-f")
	start("nginx", p.edge, edgeConfig, "-e", "stderr", "-c")
	return p
}
