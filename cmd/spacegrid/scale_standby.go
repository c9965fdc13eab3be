package main

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net/http"
	"os"

	"github.com/spf13/cobra"
)

const (
	// standbyAnswer is in the body with which the members of a standby, of any release, refuse /primaryz.
	standbyAnswer = " is a standby;"
	// maxProbeBytes limits what is read of that body.
	maxProbeBytes = 4 << 10
)

// unlessStandby returns the error with which no member was reached, unless the URL of their /primaryz shows that they are a standby.
func (a *app) unlessStandby(c *cobra.Command, url string, unreached error) error {
	ctx, cancel := context.WithTimeout(c.Context(), a.Flags.Timeout)
	defer cancel()
	ca, _ := c.Flags().GetString("ca") // every command has the flag
	body, err := fetchProbe(ctx, url, cmp.Or(ca, os.Getenv("SPACEGRID_CA")))
	if err != nil {
		a.Notef("whether the site is a standby is unknown: %v", err)
	}
	if !bytes.Contains(body, []byte(standbyAnswer)) {
		return unreached
	}
	a.Notef("the site is a standby, whose members have nothing to hand over; nothing was changed")
	return nil
}

// fetchProbe returns the beginning of an answer, whatever its status. It trusts the authority in caFile, or else the system's.
func fetchProbe(ctx context.Context, url, caFile string) ([]byte, error) {
	transport := &http.Transport{DisableKeepAlives: true}
	if caFile != "" {
		ca, err := os.ReadFile(caFile) //nolint:gosec // the user names the file
		if err != nil {
			return nil, err
		}
		transport.TLSClientConfig = &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: x509.NewCertPool()}
		transport.TLSClientConfig.RootCAs.AppendCertsFromPEM(ca)
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, http.NoBody)
	if err != nil {
		return nil, fmt.Errorf("--unless-standby: %w", err)
	}
	response, err := transport.RoundTrip(request)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", url, err)
	}
	defer response.Body.Close()
	return io.ReadAll(io.LimitReader(response.Body, maxProbeBytes))
}
