package bench

import (
	"cmp"
	"fmt"
	"html"
	"io"
	"slices"
	"strings"
)

// capacitySeries is one line of the plot.
type capacitySeries struct {
	label  string
	points []capacityPoint // by processes
}

type capacityPoint struct {
	processes int
	capacity  float64
}

// seriesOf makes a line of each target. If a target has workers, it gets one for each number of members.
func seriesOf(capacities []Capacity) (all []capacitySeries) {
	for i := range capacities {
		c := &capacities[i]
		label := c.Target
		if slices.ContainsFunc(capacities, func(o Capacity) bool { return o.Target == c.Target && o.Workers > 0 }) {
			label = fmt.Sprintf("%s, members: %d", c.Target, c.Members)
		}
		at := slices.IndexFunc(all, func(s capacitySeries) bool { return s.label == label })
		if at < 0 {
			at, all = len(all), append(all, capacitySeries{label: label})
		}
		all[at].points = append(all[at].points, capacityPoint{processes: c.Members + c.Workers, capacity: c.Capacity.Median})
	}
	for _, s := range all {
		slices.SortStableFunc(s.points, func(a, b capacityPoint) int { return cmp.Compare(a.processes, b.processes) })
	}
	return all
}

// PlotCapacities draws the capacities of [Scale] against the number of processes, as SVG. Both axes start at zero.
func PlotCapacities(w io.Writer, capacities []Capacity) error {
	return plotCapacities(w, "sales", capacities)
}

// plotCapacities is PlotCapacities with the name of what a capacity counts.
func plotCapacities(w io.Writer, unit string, capacities []Capacity) error {
	const width, left, right, top, floor, legend, pitch = 640, 40, 600, 70, 300, 360, 18
	colours := []string{"#2f6fb3", "#c8553d", "#3a8f5c", "#8458a8", "#b8860b", "#555"}
	processes, highest := 1, 1.0
	for i := range capacities {
		c := &capacities[i]
		processes, highest = max(processes, c.Members+c.Workers), max(highest, c.Capacity.Median)
	}
	x := func(n int) int { return left + (right-left)*n/processes }
	series := seriesOf(capacities)
	var b strings.Builder
	fmt.Fprintf(&b, `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 %d %d" font-family="sans-serif" font-size="12" text-anchor="middle">
<rect width="100%%" height="100%%" fill="#fff"/>
<text x="%[3]d" y="24" font-weight="bold">capacity</text><text x="%[3]d" y="40">%[9]s a second, with a core for each process</text>
<path d="M%[4]d %dV%dH%d" fill="none" stroke="#888"/><text x="%[3]d" y="%[8]d">members and workers</text>
`, width, legend+pitch*len(series), width/2, left, top, floor, right, floor+36, unit)
	for n := range processes + 1 {
		fmt.Fprintf(&b, `<text x="%d" y="%d">%d</text>`, x(n), floor+16, n)
	}
	for i, s := range series {
		fmt.Fprintf(&b, "\n<g fill=%q>", colours[i%len(colours)])
		var line []string
		for _, p := range s.points {
			y := floor - int((floor-top)*p.capacity/highest)
			line = append(line, fmt.Sprintf("%d,%d", x(p.processes), y))
			// The figures of neighbouring lines go above and below their points, so that those of a pair do not overlap.
			fmt.Fprintf(&b, `<circle cx="%d" cy="%d" r="4"/><text x="%[1]d" y="%[3]d">%s</text>`, x(p.processes), y, y-10+i%2*28, grouped(p.capacity))
		}
		fmt.Fprintf(&b, `<polyline points=%q fill="none" stroke=%q stroke-width="2"/><text x="%d" y="%d" text-anchor="start">%s</text></g>`,
			strings.Join(line, " "), colours[i%len(colours)], left, legend+pitch*i, html.EscapeString(s.label))
	}
	_, err := io.WriteString(w, b.String()+"\n</svg>\n")
	return err
}
