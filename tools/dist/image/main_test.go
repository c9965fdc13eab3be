package main

import (
	"archive/tar"
	"crypto/x509"
	"debug/elf"
	"encoding/binary"
	"io"
	"log"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/registry"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// program writes the smallest executable of an architecture, and returns its path.
func program(t *testing.T, arch string) string {
	header := elf.Header64{Ident: [16]byte{0x7f, 'E', 'L', 'F', 2, 1, 1}, Machine: uint16(machines[arch]), Version: 1}
	data, err := binary.Append(nil, binary.LittleEndian, header)
	must(t, err)
	path := filepath.Join(t.TempDir(), "spacegrid")
	must(t, os.WriteFile(path, data, 0o755))
	return path
}

// One pushed tag has an image for each architecture. It equals the image in the archive, and has the
// program and the root certificates.
func TestPushedImagesEqualTheArchives(t *testing.T) {
	server := httptest.NewServer(registry.New(registry.Logger(log.New(io.Discard, "", 0))))
	defer server.Close()
	t.Setenv("DOCKER_CONFIG", t.TempDir())
	t.Setenv("HOME", t.TempDir())
	tag, err := name.NewTag(server.Listener.Addr().String() + "/spacegrid:1.0.0")
	must(t, err)
	out, platforms := t.TempDir(), []string{"amd64=" + program(t, "amd64"), "arm64=" + program(t, "arm64")}
	must(t, run(tag.String(), "", true, platforms))
	must(t, run("spacegrid:1.0.0", out, false, platforms))
	for arch := range machines {
		pushed, err := remote.Image(tag, remote.WithPlatform(v1.Platform{OS: "linux", Architecture: arch}))
		must(t, err)
		saved, err := tarball.ImageFromPath(filepath.Join(out, "spacegrid-1.0.0-"+arch+".image.tar"), nil)
		must(t, err)
		pushedID, err := pushed.ConfigName()
		must(t, err)
		if savedID, _ := saved.ConfigName(); savedID != pushedID {
			t.Errorf("%s: pushed %s, saved %s", arch, pushedID, savedID)
		}
		files, r := map[string][]byte{}, tar.NewReader(mutate.Extract(pushed))
		for h, err := r.Next(); err == nil; h, err = r.Next() {
			files[h.Name], _ = io.ReadAll(r)
		}
		if files["usr/local/bin/spacegrid"] == nil || !x509.NewCertPool().AppendCertsFromPEM(files["etc/ssl/certs/ca-certificates.crt"]) {
			t.Errorf("%s: the program or the root certificates are missing", arch)
		}
	}
}

// A program for another architecture is refused.
func TestWrongArchitectureIsRefused(t *testing.T) {
	err := run("spacegrid:1.0.0", t.TempDir(), false, []string{"arm64=" + program(t, "amd64")})
	if err == nil || !strings.Contains(err.Error(), "not a Linux program for arm64") {
		t.Fatal(err)
	}
}
