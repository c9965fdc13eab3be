package manage

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/admin/engine"
	"github.com/spacegrid/spacegrid/internal/status/scale"
)

// askTime bounds the question to one member, which asks all others.
const askTime = 3 * time.Second

// Status asks one member after the other until one says how the cluster stands.
func Status(ctx context.Context, g *grid.Grid) (*scale.Status, error) {
	members := slices.Clone(g.Members())
	slices.SortStableFunc(members, func(a, b cluster.Member) int { return cmp.Compare(a.State, b.State) }) // active ones first
	err := grid.ErrUnavailable
	for _, m := range members {
		asking, cancel := context.WithTimeout(ctx, askTime)
		var b []byte
		b, err = g.Inspect(asking, m.ID, "scale")
		cancel()
		if err == nil {
			s := &scale.Status{}
			return s, json.Unmarshal(b, s)
		}
	}
	if errors.Is(err, space.ErrInvalid) {
		err = fmt.Errorf("the members run an earlier release (spacegrid upgrade status): %w", err)
	}
	return nil, err
}

// What can be done with a member.
const (
	Drain   = "drain"
	Undrain = "undrain"
	Leave   = "leave"
	Lost    = "lost"
	Remove  = "remove"

	DrainLeaders   = "drain-leaders"
	UndrainLeaders = "undrain-leaders"
)

// Member begins one of those, and returns when the cluster has agreed to.
func Member(ctx context.Context, g *grid.Grid, do, name string, copiesMayShrink bool) error {
	if err := engine.Router(g).Agree(ctx); err != nil {
		return fmt.Errorf("members cannot change without a majority of them (spacegrid scale status; the way out is in docs/recover.md): %w", err)
	}
	m, ok := engine.Router(g).State().Member(cluster.MemberID(name))
	switch {
	case !ok:
		return NoMember(name)
	case do == DrainLeaders, do == UndrainLeaders:
		if level := engine.Router(g).State().Level; level < space.LevelOnePhase { // a member of an earlier release would call the command damaged
			return &cluster.Error{Code: cluster.CodeLevel, Detail: fmt.Sprintf("%s needs level %d, and the grid is at %d", do, space.LevelOnePhase, level)}
		}
		return order(ctx, g, &cluster.DrainLeaders{Member: m.ID, Drain: do == DrainLeaders})
	case do == Undrain:
		return order(ctx, g, &cluster.DrainMember{Member: m.ID})
	case do == Remove && m.State == cluster.Active:
		return &cluster.Error{Code: cluster.CodeInUse, Detail: fmt.Sprintf("member %s is active", name)}
	case do == Remove:
		return order(ctx, g, &cluster.RemoveMember{Member: m.ID})
	case do == Leave && engine.Router(g).State().Level < space.LevelManaged:
		return &cluster.Error{Code: cluster.CodeLevel, Detail: "until then drain the member, stop it and remove it"}
	}
	return order(ctx, g, &cluster.DismissMember{
		Member: m.ID, Incarnation: m.Incarnation, Lost: do == Lost, Leave: do == Leave, CopiesMayShrink: copiesMayShrink,
	})
}

// NoMember returns the error for a name that no member has.
func NoMember(name string) error {
	return &space.Error{Code: space.CodeNotFound, Detail: fmt.Sprintf("there is no member %q", name), Hint: "spacegrid member list shows those there are"}
}

// Set changes the settings that are not empty.
func Set(ctx context.Context, g *grid.Grid, s scale.Settings) error {
	c, err := SetCommand(s)
	if err != nil {
		return err
	}
	levels := map[string]space.Level{scale.PreferOne: space.LevelOnePhase, scale.Fewest: space.LevelGroups, scale.Memory: space.LevelIndexChecks}
	if needed := levels[s.Groups]; needed != 0 { // a member of an earlier release would call the command damaged
		if err := engine.Router(g).Agree(ctx); err != nil {
			return err
		}
		if level := engine.Router(g).State().Level; level < needed {
			return &cluster.Error{Code: cluster.CodeLevel, Detail: fmt.Sprintf("groups %s needs level %d, and the grid is at %d", s.Groups, needed, level)}
		}
	}
	return order(ctx, g, c)
}

// SetCommand returns the command that changes the settings that are not empty.
func SetCommand(s scale.Settings) (*cluster.SetScale, error) {
	c := &cluster.SetScale{CopyRate: s.CopyRate}
	switch n, err := strconv.Atoi(s.Groups); {
	case s.Groups == "":
	case s.Groups == scale.Auto:
		c.Groups = -1
	case s.Groups == scale.PreferOne:
		c.PreferOneGroup = true
	case s.Groups == scale.Fewest:
		c = engine.Cluster.WithFewestGroups(c)
	case s.Groups == scale.Memory:
		c = engine.Cluster.WithGroupsForMemory(c)
	case err != nil || n < 1:
		return nil, invalidf("groups %q: write a number, memory, fewest, prefer-one or auto", s.Groups)
	default:
		c.Groups = n
	}
	switch s.Moves {
	case "":
	case scale.Auto, scale.Manual:
		c.Manual = new(s.Moves == scale.Manual)
	default:
		return nil, invalidf("moves %q: write auto or manual", s.Moves)
	}
	if s.LostAfter == scale.Never {
		c.LostAfter, s.LostAfter = -1, ""
	}
	if err := cmp.Or(delay(&c.LostAfter, s.LostAfter), delay(&c.GrowAfter, s.GrowAfter), delay(&c.ShrinkAfter, s.ShrinkAfter)); err != nil {
		return nil, err
	}
	return c, nil
}

func delay(into *time.Duration, text string) (err error) {
	if text == "" {
		return nil
	}
	if *into, err = time.ParseDuration(text); err != nil || *into < time.Second {
		return invalidf("the delay %q: write 1s or more, such as 90s or 10m", text)
	}
	return nil
}

// Move begins to move a partition to a group.
func Move(ctx context.Context, g *grid.Grid, partition string, group int) error {
	p, err := partitionOf(g, partition)
	if err == nil {
		err = engine.Router(g).Agree(ctx)
	}
	if err != nil {
		return err
	}
	if groups := len(engine.Router(g).State().Groups); group < 1 || group > groups {
		return invalidf("group %d: there are 1 to %d", group, groups)
	}
	return order(ctx, g, &cluster.MovePartition{Partition: p, To: cluster.GroupID(group)})
}

// Cancel gives up the move of a partition, if there is one.
func Cancel(ctx context.Context, g *grid.Grid, partition string) error {
	p, err := partitionOf(g, partition)
	if err != nil {
		return err
	}
	return order(ctx, g, &cluster.CancelMove{Partition: p})
}

func partitionOf(g *grid.Grid, text string) (space.PartitionID, error) {
	p, err := strconv.Atoi(text)
	if err != nil || p < 0 || p >= g.Partitions() {
		return 0, invalidf("partition %q: there are 0 to %d", text, g.Partitions()-1)
	}
	return space.PartitionID(p), nil
}

func order(ctx context.Context, g *grid.Grid, c cluster.Command) error {
	reply, err := engine.Router(g).Control(ctx, c)
	if reply.Code == cluster.CodeInvalid {
		return invalidf("%s", reply.Detail)
	}
	return err
}

// Refused reports whether the cluster has understood a request and does not carry it out as
// things are. Nothing has changed then.
func Refused(err error) bool {
	_, is := errors.AsType[*cluster.Error](err)
	return is
}

func invalidf(format string, args ...any) error {
	return &space.Error{Code: space.CodeInvalid, Detail: fmt.Sprintf(format, args...)}
}
