// Command image builds Spacegrid's container image without a container engine.
//
//	image -tag NAME:TAG [-out DIR | -push] ARCH=PROGRAM[,PROGRAM...]...
//
// The image has the programs in /usr/local/bin, Mozilla's root certificates and one unprivileged
// user. Equal programs give an equal image. Without -push, the command writes one archive for each
// architecture, in the format of `docker save`. With -push, it sends all of them to a registry under
// one tag, with the credentials of `docker login`.
package main

import (
	"archive/tar"
	"bytes"
	"debug/elf"
	"encoding/pem"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path"
	"path/filepath"
	"strings"

	"github.com/google/go-containerregistry/pkg/authn"
	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/types"
	"golang.org/x/crypto/x509roots/fallback/bundle"
)

// user is the id that distroless images call nonroot.
const user = 65532

var machines = map[string]elf.Machine{"amd64": elf.EM_X86_64, "arm64": elf.EM_AARCH64}

// file is an entry of a layer. A name that ends in a slash is a directory.
type file struct {
	name  string
	mode  int64
	owner int
	data  []byte
}

func main() {
	tag := flag.String("tag", "", "the image's `name:tag`")
	out := flag.String("out", ".", "`directory` for the archives")
	push := flag.Bool("push", false, "push to the registry in -tag instead of writing archives")
	flag.Parse()
	if err := run(*tag, *out, *push, flag.Args()); err != nil {
		fmt.Fprintln(os.Stderr, "image:", err)
		os.Exit(1)
	}
}

func run(reference, out string, push bool, platforms []string) error {
	tag, err := name.NewTag(reference)
	if err != nil {
		return fmt.Errorf("-tag: %w", err)
	}
	if len(platforms) == 0 {
		return errors.New("name the programs, as in amd64=bin/spacegrid")
	}
	index := mutate.IndexMediaType(empty.Index, types.DockerManifestList)
	for _, platform := range platforms {
		arch, programs, _ := strings.Cut(platform, "=")
		image, err := build(arch, tag.TagStr(), strings.Split(programs, ","))
		if err != nil {
			return err
		}
		if push {
			index = mutate.AppendManifests(index, mutate.IndexAddendum{
				Add: image, Descriptor: v1.Descriptor{Platform: &v1.Platform{OS: "linux", Architecture: arch}},
			})
			continue
		}
		archive := filepath.Join(out, fmt.Sprintf("%s-%s-%s.image.tar", path.Base(tag.RepositoryStr()), tag.TagStr(), arch))
		if err := tarball.WriteToFile(archive, tag, image); err != nil {
			return err
		}
		fmt.Println(archive)
	}
	if push {
		return remote.WriteIndex(tag, index, remote.WithAuthFromKeychain(authn.DefaultKeychain))
	}
	return nil
}

// build returns an image of two layers, so that versions share the first.
func build(arch, version string, programs []string) (v1.Image, error) {
	var binaries []file
	for _, program := range programs {
		data, err := readProgram(program, arch)
		if err != nil {
			return nil, err
		}
		binaries = append(binaries, file{name: "usr/local/bin/" + filepath.Base(program), mode: 0o755, data: data})
	}
	image, err := mutate.ConfigFile(empty.Image, &v1.ConfigFile{
		OS: "linux", Architecture: arch, RootFS: v1.RootFS{Type: "layers"},
		Config: v1.Config{
			Entrypoint: []string{"spacegrid"}, Env: []string{"PATH=/usr/local/bin"}, WorkingDir: "/", User: fmt.Sprintf("%d:%[1]d", user),
			ExposedPorts: map[string]struct{}{"7379/tcp": {}, "7380/tcp": {}, "7381/tcp": {}, "7382/tcp": {}, "7382/udp": {}},
			Labels:       map[string]string{"org.opencontainers.image.version": version, "org.opencontainers.image.licenses": "Apache-2.0"},
		},
	})
	if err != nil {
		return nil, err
	}
	for _, files := range [][]file{baseFiles(), binaries} {
		layer, err := layerOf(files)
		if err != nil {
			return nil, err
		}
		if image, err = mutate.AppendLayers(image, layer); err != nil {
			return nil, err
		}
	}
	return image, nil
}

// readProgram returns an executable, unless it could not start in the image.
func readProgram(program, arch string) ([]byte, error) {
	data, err := os.ReadFile(program)
	if err != nil {
		return nil, err
	}
	executable, err := elf.NewFile(bytes.NewReader(data))
	if err != nil || executable.Machine != machines[arch] {
		return nil, fmt.Errorf("%s is not a Linux program for %s (the architectures are amd64 and arm64)", program, arch)
	}
	if executable.Section(".interp") != nil {
		return nil, fmt.Errorf("%s needs a C library, and the image has none: build it with CGO_ENABLED=0", program)
	}
	return data, nil
}

func baseFiles() []file {
	var roots []byte
	for root := range bundle.Roots() {
		if root.Constraint == nil { // a file cannot say that a root is trusted only in part
			roots = append(roots, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: root.Certificate})...)
		}
	}
	files := []file{{name: "data/", mode: 0o700, owner: user}, {name: "tmp/", mode: 0o1777}}
	for _, dir := range []string{"etc/", "etc/ssl/", "etc/ssl/certs/", "usr/", "usr/local/", "usr/local/bin/"} {
		files = append(files, file{name: dir, mode: 0o755})
	}
	return append(files,
		file{name: "etc/passwd", mode: 0o644, data: fmt.Appendf(nil, "spacegrid:x:%d:%[1]d::/data:/sbin/nologin\n", user)},
		file{name: "etc/group", mode: 0o644, data: fmt.Appendf(nil, "spacegrid:x:%d:\n", user)},
		file{name: "etc/ssl/certs/ca-certificates.crt", mode: 0o644, data: roots})
}

func layerOf(files []file) (v1.Layer, error) {
	var archive bytes.Buffer
	w := tar.NewWriter(&archive)
	for _, f := range files {
		if err := w.WriteHeader(&tar.Header{Name: f.name, Mode: f.mode, Uid: f.owner, Gid: f.owner, Size: int64(len(f.data))}); err != nil {
			return nil, err
		}
		if _, err := w.Write(f.data); err != nil {
			return nil, err
		}
	}
	if err := w.Close(); err != nil {
		return nil, err
	}
	open := func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(archive.Bytes())), nil }
	return tarball.LayerFromOpener(open, tarball.WithCompressedCaching)
}
