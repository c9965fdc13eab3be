package main

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/internal/network/access"
	"github.com/spacegrid/spacegrid/internal/network/cert"
	"github.com/spacegrid/spacegrid/internal/server/serve"
)

func (a *app) certCommand() *cobra.Command {
	c := &cobra.Command{Use: "cert", Short: "Create and inspect the certificates of a secured grid"}
	c.AddCommand(&cobra.Command{
		Use: "new DIR", Short: "Create a certificate authority for members that start without join tokens",
		Long: `Create a certificate authority and a gossip key in DIR. A member started with a copy of
that directory, as --certs DIR, signs its own certificate. The directory may be
read-only.`,
		Args: cobra.ExactArgs(1),
		RunE: func(_ *cobra.Command, args []string) error { return cert.NewAuthority(args[0]) },
	}, &cobra.Command{
		Use: "status", Short: "Show the certificate of one member; the exit status is 1 if it has an alarm", Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			answer, err := a.Administer(c.Context(), access.Request{Verb: access.CertStatus})
			if err != nil {
				return err
			}
			s, t := answer.Cert, cli.Table{Header: []string{"MEMBER", "ISSUER", "EXPIRES", "RENEWS", "HOSTS"}}
			t.Add(s.Name, s.Issuer, s.Expires.Format(time.RFC3339), s.Renews, strings.Join(s.Hosts, " "))
			err = a.Show(s, &t)
			if len(s.GossipKeys) > 0 && a.Flags.Output != cli.OutputJSON {
				a.Notef("gossip keys: %s", strings.Join(s.GossipKeys, " "))
			}
			if err != nil || s.Alarm == "" {
				return err
			}
			return errors.New(s.Alarm)
		},
	})
	return c
}

func (a *app) joinTokenCommand() *cobra.Command {
	q := access.Request{Verb: access.Invite}
	c := &cobra.Command{
		Use: "join-token", Short: "Print a token that lets a member or writer join a secured grid",
		Long: `The new member or writer needs the token only for its first start, when it gets its
certificates from the member that issued the token. The token becomes invalid when that
member stops. Keep it secret: a token for a member gives access to all data.`,
		Example: `  spacegrid join-token --admin data`,
		Args:    cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			answer, err := a.Administer(c.Context(), q)
			switch {
			case err != nil:
				return err
			case a.Flags.Output == cli.OutputJSON:
				return a.JSON(answer)
			}
			fmt.Fprintln(a.Out, answer.Secret)
			line := serve.JoinLine("TOKEN", "DIR", answer.Gossip, answer.Cert.Cluster)
			if cert.Role(q.Name) == cert.Writer {
				line = serve.JoinVariable + "=TOKEN spacegrid writer --dir DIR --listen HOST:7390"
			}
			a.Notef("start the %s within %v: %s", q.Name, q.Life, line)
			return nil
		},
	}
	c.Flags().StringVar(&q.Name, "for", string(cert.Member), "member or writer")
	c.Flags().IntVar(&q.Uses, "uses", 1, "how many processes may join with the token")
	c.Flags().DurationVar(&q.Life, "expires", cert.JoinTime, "how long the token is valid")
	return c
}
