package console

import (
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"embed"
	"fmt"
	"io/fs"
	"net/http"
	"path"
	"strings"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/gateway/console/js"
)

// assets has the console.
//
//go:embed assets
var assets embed.FS

// policy lets the page load its own files only, and turn no text into markup or script.
const policy = "default-src 'self'; base-uri 'none'; form-action 'none'; object-src 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'"

// mediaTypes are stated here because those of a system may be wrong, and browsers refuse a
// module of the wrong type.
var mediaTypes = map[string]string{
	".html": "text/html", ".js": "text/javascript", ".css": "text/css", ".svg": "image/svg+xml", ".txt": "text/plain", ".md": "text/plain",
}

// modulePath is where the JavaScript module is served.
const modulePath = "/spacegrid.js"

// Handler serves the console at /, its files below /console/ and the JavaScript module at /spacegrid.js,
// and passes all other requests to next. The page expects the routes of package web beside it, whose Server
// serves it unless it has a Fallback. The files hold nothing of a grid, so they need no login.
func Handler(next http.Handler) http.Handler {
	files := sync.OnceValue(load)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		ours := r.URL.Path == "/" || r.URL.Path == modulePath || strings.HasPrefix(r.URL.Path, "/console/")
		if ours && (r.Method == http.MethodGet || r.Method == http.MethodHead) {
			if f, ok := files()[r.URL.Path]; ok {
				f.serve(w, r)
				return
			}
		}
		next.ServeHTTP(w, r)
	})
}

// file is one of the assets, ready to be sent.
type file struct {
	mediaType, etag string
	plain, gzipped  []byte
}

// load returns the assets by their paths in requests.
func load() map[string]file {
	files := map[string]file{}
	err := fs.WalkDir(assets, "assets", func(name string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		at := "/console" + strings.TrimPrefix(name, "assets")
		if d.Name() == "index.html" {
			at = "/"
		}
		plain, err := assets.ReadFile(name)
		if err == nil {
			files[at], err = newFile(name, plain)
		}
		return err
	})
	if err == nil {
		files[modulePath], err = newFile(modulePath, []byte(js.Module()))
	}
	if err != nil {
		panic("console: the embedded files cannot be read: " + err.Error())
	}
	return files
}

func newFile(name string, plain []byte) (_ file, err error) {
	var packed bytes.Buffer
	z := gzip.NewWriter(&packed)
	if _, err = z.Write(plain); err == nil {
		err = z.Close()
	}
	return file{mediaTypes[path.Ext(name)], fmt.Sprintf(`W/"%.12x"`, sha256.Sum256(plain)), plain, packed.Bytes()}, err
}

func (f file) serve(w http.ResponseWriter, r *http.Request) {
	h, body := w.Header(), f.plain
	h.Set("Content-Type", f.mediaType+"; charset=utf-8")
	h.Set("Content-Security-Policy", policy)
	h.Set("Cache-Control", "no-cache") // a reload after an upgrade gets the new files
	h.Set("ETag", f.etag)
	h.Add("Vary", "Accept-Encoding")
	for coding := range strings.SplitSeq(r.Header.Get("Accept-Encoding"), ",") {
		if strings.TrimSpace(coding) == "gzip" {
			h.Set("Content-Encoding", "gzip")
			body = f.gzipped
		}
	}
	http.ServeContent(w, r, "", time.Time{}, bytes.NewReader(body))
}
