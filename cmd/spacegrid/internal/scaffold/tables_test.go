package scaffold

import (
	"bytes"
	"flag"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/spacegrid/spacegrid/internal/connect/pgtable"
	"github.com/spacegrid/spacegrid/internal/connect/source"
	"github.com/spacegrid/spacegrid/internal/proof/postgrestest"
)

var update = flag.Bool("update", false, "write the package sample")

// The application for testdata/schema.sql is the package sample, whose own tests run it. What it lacks is named.
func TestForTables(t *testing.T) {
	server := postgrestest.Start(t, "fsync = off")
	defer server.Close()
	conn, err := server.Connect(t.Context(), "postgres")
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close(t.Context())
	schema, err := os.ReadFile("testdata/schema.sql")
	if err == nil {
		_, err = conn.Exec(t.Context(), string(schema))
	}
	if err != nil {
		t.Fatal(err)
	}
	described, err := pgtable.ReadSchema(t.Context(), server.DSN("postgres"), nil)
	if err != nil {
		t.Fatal(err)
	}
	app := ForTables(described, source.OwnerGrid)
	if !slices.EqualFunc(app.LeftOut, []string{"log has no primary key", "shapes needs its column corner", "titles is a view"}, strings.Contains) {
		t.Errorf("left out: %q", app.LeftOut)
	}
	files, err := app.Files("sample")
	if err != nil {
		t.Fatal(err)
	}
	shared, err := ForTables(described, source.OwnerShared).Files("sample")
	if err != nil || files[rejectionsSource] != nil || !bytes.Contains(shared["main.go"], []byte("\thandleRejections(u)\n")) {
		t.Fatalf("only an application with shared tables handles rejections: %v\n%s", err, shared["main.go"])
	}
	files[rejectionsSource] = shared[rejectionsSource] // so that it is compiled and run too
	for name, text := range files {
		if *update {
			put(t, filepath.Join("sample", name), text)
		}
		if have, err := os.ReadFile(filepath.Join("sample", name)); err != nil || !bytes.Equal(have, text) {
			t.Errorf("sample/%s is out of date (go test -run TestForTables -update): %v\n%s", name, err, text)
		}
	}
}
