package broker

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
)

// maxSecretBytes bounds a file with a secret. A bundle of all public authorities is a quarter of it.
const maxSecretBytes = 1 << 20

// Secret says where a member finds a password, key or certificate: "env:NAME" or "file:PATH". The
// value itself never appears in a sink's settings, which every member stores and lists.
type Secret string

// Check reports whether s has one of the two forms. The error names the setting and does not repeat
// s, which may be a password given by mistake.
func (s Secret) Check(setting string) error {
	if from, name, _ := strings.Cut(string(s), ":"); from != "env" && from != "file" || name == "" {
		return fmt.Errorf("%s says where the members find the value: env:NAME or file:path", setting)
	}
	return nil
}

// Secrets resolves each [Secret] on one member.
type Secrets struct {
	// LookupEnv is os.LookupEnv in a program. If nil, the environment is empty.
	LookupEnv func(name string) (string, bool)
	// AllowFile returns an error for a path that settings may not refer to. If nil, all are allowed.
	AllowFile func(path string) error
	// EnvPrefix is how the names of variables must begin. Whoever may define a sink could otherwise
	// have any of a member's secrets sent to a server of their choice.
	EnvPrefix string
}

// Load returns the value of a secret, for a file without the white space around it. An empty value
// is an error. Errors name the setting.
func (r Secrets) Load(setting string, s Secret) ([]byte, error) {
	if err := s.Check(setting); err != nil {
		return nil, err
	}
	var value []byte
	from, name, _ := strings.Cut(string(s), ":")
	if from == "file" {
		var err error
		if value, err = r.readFile(name); err != nil {
			return nil, fmt.Errorf("%s: %w", setting, err)
		}
	} else if !strings.HasPrefix(name, r.EnvPrefix) {
		return nil, fmt.Errorf("%s: a secured grid gives this sink only variables whose names begin with %s (rename it, or use file:PATH)", setting, r.EnvPrefix)
	} else if r.LookupEnv != nil {
		text, _ := r.LookupEnv(name)
		value = []byte(text)
	}
	if len(value) == 0 {
		return nil, fmt.Errorf("%s: %s is empty or not set (every member needs it)", setting, s)
	}
	return value, nil
}

func (r Secrets) readFile(path string) ([]byte, error) {
	if r.AllowFile != nil {
		if err := r.AllowFile(path); err != nil {
			return nil, err
		}
	}
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	value, err := io.ReadAll(io.LimitReader(f, maxSecretBytes+1))
	if len(value) > maxSecretBytes {
		return nil, fmt.Errorf("%s is larger than %d bytes", path, maxSecretBytes)
	}
	return bytes.TrimSpace(value), err
}

// TLS is the setting "tls" of a sink. A nil *TLS means plain TCP, and the zero value means TLS with
// the system's authorities. The server's certificate is always verified.
type TLS struct {
	CA         Secret `yaml:"ca"`          // PEM certificates that replace the system's authorities
	Cert       Secret `yaml:"cert"`        // PEM client certificate, for mutual TLS
	Key        Secret `yaml:"key"`         // PEM private key of Cert
	ServerName string `yaml:"server_name"` // the name to verify; default: the host that is dialed
}

// Check reports what is wrong with the settings, without reading a secret.
func (t *TLS) Check() error {
	if t == nil {
		return nil
	}
	if t.CA != "" {
		if err := t.CA.Check("tls.ca"); err != nil {
			return err
		}
	}
	if t.Cert == "" && t.Key == "" {
		return nil
	}
	return errors.Join(t.Cert.Check("tls.cert"), t.Key.Check("tls.key"))
}

// Load reads the secrets and returns the client's configuration, or nil for plain TCP.
func (t *TLS) Load(secrets Secrets) (*tls.Config, error) {
	if t == nil {
		return nil, nil
	}
	config := &tls.Config{MinVersion: tls.VersionTLS12, ServerName: t.ServerName}
	if t.CA != "" {
		pem, err := secrets.Load("tls.ca", t.CA)
		if err != nil {
			return nil, err
		}
		config.RootCAs = x509.NewCertPool()
		if !config.RootCAs.AppendCertsFromPEM(pem) {
			return nil, fmt.Errorf("tls.ca: %s holds no PEM certificate", t.CA)
		}
	}
	if t.Cert == "" && t.Key == "" {
		return config, nil
	}
	cert, certErr := secrets.Load("tls.cert", t.Cert)
	key, keyErr := secrets.Load("tls.key", t.Key)
	if err := errors.Join(certErr, keyErr); err != nil {
		return nil, err
	}
	pair, err := tls.X509KeyPair(cert, key)
	if err != nil {
		return nil, fmt.Errorf("tls.cert and tls.key: %w", err)
	}
	config.Certificates = []tls.Certificate{pair}
	return config, nil
}
