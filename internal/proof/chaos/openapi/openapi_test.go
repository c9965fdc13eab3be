//go:build proof

package openapi

import (
	"flag"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/spacegrid/spacegrid/internal/proof/programtest"
)

const (
	generatorVersion  = "7.27.0"
	typescriptVersion = "7.1.2"
)

var generate = flag.Bool("openapi.generate", false, "install OpenAPI Generator and TypeScript, and compile generated clients")

// The generated clients compile with the generators that are strictest about names and unions.
func TestGeneratedClientsCompile(t *testing.T) {
	if !*generate {
		t.Skip("it installs from package registries: run make openapi-clients")
	}
	programtest.Need(t, "java", "npm")
	document, err := filepath.Abs(filepath.Join("..", "..", "..", "..", "gateway", "web", "openapi.json"))
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	run := func(t *testing.T, program string, args ...string) {
		t.Helper()
		cmd := exec.CommandContext(t.Context(), program, args...)
		cmd.Dir = dir
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%s: %v\n%.4000s", cmd, err, out)
		}
	}
	run(t, "mvn", "-B", "-q", "dependency:copy", "-Dartifact=org.openapitools:openapi-generator-cli:"+generatorVersion, "-DoutputDirectory=.")
	generator := "openapi-generator-cli-" + generatorVersion + ".jar"
	t.Run("typescript-fetch", func(t *testing.T) {
		run(t, "java", "-jar", generator, "generate", "-i", document, "-g", "typescript-fetch", "-o", "ts")
		run(t, "npm", "install", "--prefix", ".", "--no-audit", "--no-fund", "--ignore-scripts", "typescript@"+typescriptVersion)
		run(t, "node", "node_modules/typescript/bin/tsc", "--noEmit", "--target", "es2020", "--lib", "es2020,dom", "--module", "preserve", "ts/index.ts")
	})
	t.Run("java native", func(t *testing.T) {
		run(t, "java", "-jar", generator, "generate", "-i", document, "-g", "java", "--library", "native", "-o", "java")
		run(t, "mvn", "-B", "-q", "--file", "java/pom.xml", "compile")
	})
}
