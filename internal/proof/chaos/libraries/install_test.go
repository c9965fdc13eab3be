//go:build proof

package libraries

import (
	"context"
	"crypto/sha256"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
)

// language says how the libraries of one language are installed, and how its driver is started.
type language struct {
	name string // of its directory in testdata
	// files are copied into the directory of the installation. If one changes, it is installed again.
	files []string
	// install is run there, and so is driver. In both, $SOURCE is the directory in testdata.
	install, driver string
}

var (
	python = &language{
		"python", []string{"requirements.txt"},
		`python3 -m venv . && bin/pip install --quiet --requirement requirements.txt`,
		`PYTHONDONTWRITEBYTECODE=1 PYTHONPATH="$SOURCE" exec bin/python "$SOURCE/driver.py"`,
	}
	node = &language{
		"node", []string{"package.json"},
		`npm install --no-audit --no-fund --ignore-scripts`,
		`NODE_PATH=node_modules exec node "$SOURCE/driver.js"`,
	}
	// Sidekiq is Debian's package ruby-sidekiq.
	ruby   = &language{"ruby", nil, `ruby -e 'require "sidekiq"'`, `exec ruby "$SOURCE/driver.rb"`}
	golang = &language{"go", []string{"go.mod", "go.sum", "driver.go"}, `GOWORK=off go build -buildvcs=false -o driver .`, `exec ./driver`}
	java   = &language{
		"java", []string{"pom.xml", "Driver.java"},
		`mvn --batch-mode --quiet validate dependency:copy-dependencies -DoutputDirectory=jars && javac -proc:none -cp 'jars/*' Driver.java`,
		`exec java -XX:TieredStopAtLevel=1 -cp '.:jars/*' Driver`,
	}
)

// paths returns the directory in testdata and that of the installation.
func (l *language) paths() (source, installed string, err error) {
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", "", err
	}
	if source, err = filepath.Abs(filepath.Join("testdata", l.name)); err != nil {
		return "", "", err
	}
	sum := sha256.New()
	fmt.Fprint(sum, l.install)
	for _, name := range l.files {
		content, err := os.ReadFile(filepath.Join(source, name))
		if err != nil {
			return "", "", err
		}
		sum.Write(content)
	}
	return source, filepath.Join(cache, "spacegrid", "libraries", fmt.Sprintf("%s-%.6x", l.name, sum.Sum(nil))), nil
}

// ensureInstalled installs the libraries unless an earlier run has.
func (l *language) ensureInstalled(ctx context.Context) error {
	source, dir, err := l.paths()
	if err != nil {
		return err
	}
	complete := filepath.Join(dir, "complete")
	if _, err := os.Stat(complete); err == nil {
		return nil
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	script := `for file; do cp "$SOURCE/$file" . || exit; done; ` + l.install
	command := exec.CommandContext(ctx, "sh", append([]string{"-c", script, "sh"}, l.files...)...)
	command.Dir, command.Env = dir, append(os.Environ(), "SOURCE="+source)
	if said, err := command.CombinedOutput(); err != nil {
		return fmt.Errorf("install the libraries for %s: %w: %s", l.name, err, said)
	}
	return os.WriteFile(complete, nil, 0o644)
}
