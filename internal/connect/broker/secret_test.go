package broker

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// A secret comes from the environment or an allowed file. An error names the setting, and never
// repeats a value that was written into the settings.
func TestSecrets(t *testing.T) {
	dir := t.TempDir()
	for name, content := range map[string]string{"ok": " s3cret\n", "denied": "x", "large": strings.Repeat("x", maxSecretBytes+1)} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	secrets := Secrets{
		LookupEnv: func(name string) (string, bool) { return map[string]string{"SET": "s3cret"}[name], name == "SET" },
		AllowFile: func(path string) error {
			return map[string]error{"denied": errors.New("not allowed")}[filepath.Base(path)]
		},
	}
	file := Secret("file:" + dir + "/")
	for secret, want := range map[Secret]string{
		"env:SET": "", file + "ok": "",
		"env:UNSET": "not set", "s3cret": "env:NAME", file + "denied": "not allowed", file + "large": "larger", file + "none": "no such file",
	} {
		value, err := secrets.Load("password", secret)
		switch {
		case want == "" && (err != nil || string(value) != "s3cret"):
			t.Errorf("%s: got %q, %v", secret, value, err)
		case want != "" && (err == nil || !strings.HasPrefix(err.Error(), "password") || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "s3cret")):
			t.Errorf("%s: got %v, want an error with %q", secret, err, want)
		}
	}
	if err := (&TLS{Cert: "env:SET"}).Check(); err == nil {
		t.Error("a certificate without a key was accepted")
	}
	if _, err := (&TLS{CA: "env:SET"}).Load(secrets); err == nil {
		t.Error("an authority that is not PEM was accepted")
	}
}
