package main

import (
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/backup"
	"github.com/spacegrid/spacegrid/internal/disk/store"
)

// storeReport is what a store holds, or what is wrong with it. Its names are part of
// the interface.
type storeReport struct {
	Dir        string             `json:"dir"`
	OK         bool               `json:"ok"`
	Damage     []string           `json:"damage,omitempty"`
	Cluster    string             `json:"cluster,omitempty"`
	Member     cluster.MemberID   `json:"member,omitempty"` // whose store it was
	Members    []cluster.MemberID `json:"members,omitempty"`
	Moment     string             `json:"moment,omitempty"` // names a backup of the whole cluster
	Partitions int                `json:"partitions"`       // of the grid
	Entries    uint64             `json:"entries"`
	Refused    uint64             `json:"refused"`
	Tables     int                `json:"tables"`
	Spaces     []storedSpace      `json:"spaces"`
	Held       []storedPart       `json:"held"` // partitions
	// unfit is why no member can start from it, empty if one can.
	unfit string
}

type storedSpace struct {
	ID      space.ID `json:"id"`
	Name    string   `json:"name"`
	Entries uint64   `json:"entries"`
}

type storedPart struct {
	Partition space.PartitionID `json:"partition"`
	History   string            `json:"history"`
	Seq       space.Seq         `json:"seq"`
	Epoch     space.Epoch       `json:"epoch"`
	Entries   uint64            `json:"entries"`
}

// partitionsOfAccount is how store learns the number of partitions.
func partitionsOfAccount(account []byte) (int, error) {
	g, err := grid.DecodeAccount(account)
	return g.Count, err
}

// reportStore sums up a survey.
func reportStore(dir string, v *store.Survey) (*storeReport, error) {
	r := &storeReport{Dir: dir, OK: true, Tables: v.Tables, Spaces: []storedSpace{}, Held: []storedPart{}}
	if err := v.Owner.Startable(); err != nil {
		r.unfit = err.Error()
	}
	if v.Account != nil {
		g, err := grid.DecodeAccount(v.Account)
		if err != nil {
			return nil, err
		}
		r.Cluster, r.Member, r.Members, r.Partitions = g.Cluster.String(), g.Owner, g.Members, g.Count
		r.Moment = g.Moment
		for i := range g.Spaces {
			r.Spaces = append(r.Spaces, storedSpace{ID: g.Spaces[i].ID, Name: g.Spaces[i].Name})
		}
	}
	for i := range v.Parts {
		p := &v.Parts[i]
		if p.Mark.History.IsZero() {
			continue // a replacement had begun, and nothing was there before
		}
		held := storedPart{Partition: p.Partition, History: p.Mark.History.String(), Seq: p.Mark.Seq, Epoch: p.Mark.Epoch}
		for _, s := range p.Spaces {
			held.Entries += s.Entries
			r.count(&s)
		}
		r.Held = append(r.Held, held)
		r.Entries += held.Entries
		r.Refused += p.Refused
	}
	return r, nil
}

func (r *storeReport) count(s *store.Space) {
	for i := range r.Spaces {
		if r.Spaces[i].ID == s.Definition.ID {
			r.Spaces[i].Entries += s.Entries
			return
		}
	}
	r.Spaces = append(r.Spaces, storedSpace{s.Definition.ID, s.Definition.Name, s.Entries})
}

func (a *app) storeVerifyCommand() *cobra.Command {
	var parts bool
	c := &cobra.Command{
		Use:   "verify DIR",
		Short: "Verify a backup, a copy or the store of a stopped member, and summarize its contents",
		Long: `Read a whole store and verify its checksums and the format and placement of every entry.
The store is not modified. The command prints the number of entries in each space and
the position of each partition. If it finds damage, it reports where and exits with
status 1. DIR may also be a backup of the cluster, or - for one on standard input; it is
first unpacked into the temporary directory.`,
		Args: cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			dir := storeIn(args[0])
			show := func(_ string, v *store.Survey) error {
				r, err := reportStore(dir, v)
				if err != nil {
					return err
				}
				return a.showStore(r, parts)
			}
			if isBackup(dir) {
				return a.withUnpacked(c.Context(), dir, show)
			}
			v, err := store.Verify(c.Context(), dir, partitionsOfAccount)
			if err != nil {
				return a.damagedStore(dir, err)
			}
			return show(dir, v)
		},
	}
	c.Flags().BoolVar(&parts, "partitions", false, "list partitions instead of spaces")
	return c
}

// damagedStore tells what is damaged; any other error is returned as it is.
func (a *app) damagedStore(dir string, err error) error {
	if !errors.Is(err, store.ErrDamaged) && !errors.Is(err, backup.ErrDamaged) {
		return err
	}
	r := storeReport{Dir: dir, Damage: strings.Split(err.Error(), "\n"), Spaces: []storedSpace{}, Held: []storedPart{}}
	for _, line := range r.Damage {
		a.Notef("error: %s", cli.Printable(line))
	}
	a.Notef("  do not rely on anything in %s: take another copy", cli.Printable(dir))
	if a.Flags.Output == cli.OutputJSON {
		if err := a.JSON(r); err != nil {
			return err
		}
	}
	return cli.Exit(cli.ExitError)
}

func (a *app) showStore(r *storeReport, parts bool) error {
	t := &cli.Table{Header: []string{"SPACE", "ID", "ENTRIES"}}
	if parts {
		t.Header = []string{"PARTITION", "HISTORY", "SEQ", "EPOCH", "ENTRIES"}
		for _, p := range r.Held {
			t.Add(p.Partition, p.History, p.Seq, p.Epoch, p.Entries)
		}
	} else {
		for _, s := range r.Spaces {
			t.Add(s.Name, s.ID, s.Entries)
		}
	}
	if err := a.Show(r, t); err != nil {
		return err
	}
	if r.unfit != "" {
		a.Notef("sound: %d entries in %d partitions", r.Entries, len(r.Held))
		a.Notef("  %s", r.unfit)
		return nil
	}
	if r.Moment != "" {
		a.Notef("sound: %d entries in %d partitions, from backup %s of cluster %s", r.Entries, len(r.Held), cli.Printable(r.Moment), r.Cluster)
		return nil
	}
	a.Notef("sound: %d entries in %d of %d partitions, from member %s of cluster %s", r.Entries, len(r.Held), r.Partitions, r.Member, r.Cluster)
	if n := r.Partitions - len(r.Held); n > 0 {
		a.Notef("  %s", fmt.Sprintf("%d partitions are not in it: a cluster that starts from copies needs those of other members for them", n))
	}
	return nil
}
