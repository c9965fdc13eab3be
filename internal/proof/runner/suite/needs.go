package suite

// Need is something that a suite needs of the machine, besides Go, make and git.
type Need struct {
	Name string
	// Programs lists names on the PATH or patterns of files, one of which must exist. They may refer to variables.
	Programs []string
	Root     bool   // instead of a program, the rights of root
	Install  string // how to get it
}

var (
	root       = Need{Name: "root", Root: true, Install: "run as root"}
	chromium   = debian("Chromium", "chromium", "chromium")
	compiler   = debian("gcc", "gcc", "gcc")
	ext4       = debian("mkfs.ext4", "e2fsprogs", "mkfs.ext4")
	haproxy    = debian("HAProxy", "haproxy", "haproxy", "/usr/sbin/haproxy")
	java       = debian("Java", "default-jdk-headless", "javac")
	maven      = debian("Maven", "maven", "mvn")
	nft        = debian("nft", "nftables", "nft")
	nginx      = debian("nginx", "nginx", "nginx", "/usr/sbin/nginx")
	node       = debian("Node", "nodejs npm", "npm")
	postgres   = debian("PostgreSQL", "postgresql", "initdb", "/usr/lib/postgresql/*/bin/initdb")
	prometheus = debian("Prometheus", "prometheus", "prometheus")
	python     = debian("Python", "python3-venv", "python3")
	redis      = debian("Redis", "redis-server", "redis-server")
	sidekiq    = debian("Sidekiq", "ruby-sidekiq", "sidekiq", "/usr/share/rubygems-integration/*/gems/sidekiq-*")
	sqlite     = debian("SQLite", "sqlite3", "sqlite3")
	strace     = debian("strace", "strace", "strace")
	micromamba = Need{Name: "micromamba", Programs: []string{"micromamba"}, Install: "put micromamba on the PATH"}
	valkey     = Need{Name: "Valkey", Programs: []string{"valkey-server"}, Install: "put conda-forge's valkey-server on the PATH"}
	weed       = Need{Name: "SeaweedFS", Programs: []string{"$(WEED)"}, Install: "install conda-forge's seaweedfs, and set WEED to its program weed"}

	// lab is what the fault harness needs for networks and disks of its own.
	lab = []Need{root, nft, ext4, strace}
)

func debian(name, packages string, programs ...string) Need {
	return Need{Name: name, Programs: programs, Install: "apt-get install " + packages}
}
