package surge

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
)

// The plot's area within the image, and the number of intervals on each axis.
const (
	plotLeft, plotTop     = 60, 30
	plotWidth, plotHeight = 440, 260
	plotTicks             = 5
)

var plotColours = []string{"#2f6fb3", "#d9730d", "#2e8b57", "#8e44ad", "#c0392b"}

// Plot draws goodput against the load that was really offered as SVG, with a line for each way to sell.
// Both are multiples of that way's capacity.
func (r *Report) Plot() string {
	maxX, maxY := 1.0, 1.0
	for _, sales := range r.Sales {
		for _, s := range sales.Surges {
			maxX, maxY = max(maxX, s.Offered/sales.base()), max(maxY, s.Ratio)
		}
	}
	maxX, maxY = math.Ceil(maxX), math.Ceil(maxY*4)/4
	x := func(v float64) float64 { return plotLeft + plotWidth*v/maxX }
	y := func(v float64) float64 { return plotTop + plotHeight*(1-v/maxY) }

	var b strings.Builder
	b.WriteString(`<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 660 340" font-family="sans-serif" font-size="12" text-anchor="middle">
<rect width="100%" height="100%" fill="#fff"/>
<text x="280" y="328">offered load / capacity</text><text transform="translate(16 160) rotate(-90)">goodput / capacity</text>
`)
	for i := range plotTicks + 1 {
		atX, atY := maxX*float64(i)/plotTicks, maxY*float64(i)/plotTicks
		fmt.Fprintf(&b, `<path d="M%d %.1fh%d" stroke="#ddd"/><text x="%d" y="%.1f" text-anchor="end">%.2f</text><text x="%.1f" y="%.1f">%.1f</text>
`, plotLeft, y(atY), plotWidth, plotLeft-6, y(atY)+4, atY, x(atX), y(0)+18, atX)
	}
	for i, sales := range r.Sales {
		fmt.Fprintf(&b, `<g fill="%[1]s" color="%[1]s">`, plotColours[i%len(plotColours)])
		var points []string
		for _, s := range slices.SortedFunc(slices.Values(sales.Surges), func(a, b *Surge) int { return cmp.Compare(a.Factor, b.Factor) }) {
			atX, atY := x(s.Offered/sales.base()), y(s.Ratio)
			points = append(points, fmt.Sprintf("%.1f,%.1f", atX, atY))
			fmt.Fprintf(&b, `<circle cx="%.1f" cy="%.1f" r="3"/>`, atX, atY)
		}
		fmt.Fprintf(&b, `<polyline points="%s" fill="none" stroke="currentColor" stroke-width="2"/><text x="%d" y="%d" text-anchor="start">%s, %.0f/s</text></g>
`, strings.Join(points, " "), plotLeft+plotWidth+16, plotTop+4+18*i, sales.Via, sales.base())
	}
	return b.String() + "</svg>\n"
}
