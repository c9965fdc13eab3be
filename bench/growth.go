package bench

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/spacegrid/spacegrid/grid"
)

// curve is the cost of an operation, in µs, while one thing grows.
type curve struct {
	name, of string
	steps    []int
	cost     func(ctx context.Context, c CompareConfig, name string, step int) (Cell, error)
}

var curves = []curve{
	{"entries", "SET, one member", []int{10_000, 100_000, 1_000_000, manyKeys}, func(ctx context.Context, c CompareConfig, name string, n int) (Cell, error) {
		c.Workload.Keys = n
		return c.costOfWrites(ctx, name, 1, false)
	}},
	{"value-bytes", "SET, one member", []int{16, 256, 4096, 65536}, func(ctx context.Context, c CompareConfig, name string, n int) (Cell, error) {
		c.Workload.Keys, c.Workload.ValueSize = 10_000, n
		return c.costOfWrites(ctx, name, 1, false)
	}},
	{"partitions", "write, three members", []int{16, 64, 256, 1024}, func(ctx context.Context, c CompareConfig, name string, n int) (Cell, error) {
		c.Start.Args = func(m Member) []string { return append(ServeArgs(m), "--partitions", strconv.Itoa(n)) }
		return c.costOfWrites(ctx, name, 3, true)
	}},
	{"indexes", "write, one replica", []int{0, 1, 2}, func(ctx context.Context, c CompareConfig, name string, n int) (Cell, error) {
		write, err := upkeep(n)
		if err != nil {
			return Cell{}, err
		}
		cells, err := insideCells(ctx, c.Load, upkeepEntries, []*inside{{name: name, target: "one replica", op: write}})
		if err != nil {
			return Cell{}, err
		}
		cells[0].Result.Figures = Figures{figureServerCPU: cells[0].Result.Latency.Mean}
		return cells[0], nil
	}},
	{"members", "write, all members", []int{1, 2, 3, 5}, func(ctx context.Context, c CompareConfig, name string, n int) (Cell, error) {
		return c.costOfWrites(ctx, name, n, true)
	}},
}

// Growth measures the processor time of a write as entries, values, partitions, indexes and
// members grow, and draws a plot for each into svg. It needs cfg.Start.Program, and looks at
// Workload, Load, Runs and Progress. It takes about two minutes with one run of two seconds.
func Growth(ctx context.Context, cfg CompareConfig, svg io.Writer) (Report, error) {
	cfg = cfg.withDefaults()
	report := newReport("growth", cfg.Load.withDefaults().Seed)
	if cfg.Start.Program == "" {
		return report, errNoProcesses
	}
	costs := make([][]float64, len(curves))
	for i, c := range curves {
		for _, step := range c.steps {
			cell, err := c.cost(ctx, cfg, fmt.Sprintf("%s-%d", c.name, step), step)
			if err != nil {
				return report, err
			}
			report.Cells, costs[i] = append(report.Cells, cell), append(costs[i], cell.Result.Figures[figureServerCPU])
		}
	}
	_, err := io.WriteString(svg, plot(costs))
	return report, err
}

// costOfWrites measures writes to keys that are there: by 1,024 callers of a Go client, or by SET
// in pipelines of 16.
func (c CompareConfig) costOfWrites(ctx context.Context, name string, n int, goClient bool) (cell Cell, err error) {
	err = c.withMembers(ctx, n, func(m *members, g *grid.Grid) error {
		w, l, dial := c.Workload, c.Load, DialRESP(m.plans[0].RESP)
		w.Reads, l.Clients, l.Pipeline = 0, c.Clients, 16
		if goClient {
			l.Clients, l.Pipeline, dial = 1024, 1, DialGrid(g)
		}
		if err := writeAll(ctx, w, dial); err != nil {
			return err
		}
		cells, err := c.plan(m).cell(ctx, name, w, l, m.target(dial))
		if err == nil {
			cell = cells[0]
		}
		return err
	})
	return cell, err
}

// plot draws the costs of the curves as bars, three plots in a row.
func plot(costs [][]float64) string {
	const width, height, floor, tallest, pitch = 290, 210, 180, 110, 64
	var b strings.Builder
	fmt.Fprintf(&b, `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 %d %d" font-family="sans-serif" font-size="12" text-anchor="middle">
<rect width="100%%" height="100%%" fill="#fff"/>
`, 3*width, (len(curves)+2)/3*height)
	for i, c := range curves {
		fmt.Fprintf(&b, `<g transform="translate(%d %d)"><text x="145" y="24" font-weight="bold">%s</text><text x="145" y="40">µs for a %s</text>
`, i%3*width, i/3*height, c.name, c.of)
		for j, cost := range costs[i] {
			x, h := width/2+pitch*(2*j+1-len(c.steps))/2, int(tallest*cost/max(slices.Max(costs[i]), 0.01))
			fmt.Fprintf(&b, `<path d="M%d %dv-%d" stroke="#2f6fb3" stroke-width="40"/><text x="%d" y="%d">%.1f</text><text x="%d" y="%d">%s</text>
`, x, floor, h, x, floor-h-5, cost, x, floor+16, grouped(float64(c.steps[j])))
		}
		b.WriteString("</g>\n")
	}
	return b.String() + "</svg>\n"
}
