package hyperloglog

import "math"

// Union holds the highest rank of each register over several values. The zero value has no elements.
type Union struct {
	ranks    [registers]uint8
	anyDense bool
}

// Add adds the elements of a value. It fails with ErrFormat or ErrDamaged, and the union is then of no use.
func (u *Union) Add(value []byte) error {
	packed, err := isDense(value)
	switch {
	case err != nil:
		return err
	case !packed:
		return eachRun(value, func(first, n int, rank uint8) {
			for i := first; rank > 0 && i < first+n; i++ {
				u.ranks[i] = max(u.ranks[i], rank)
			}
		})
	}
	u.anyDense = true
	for i := range u.ranks {
		u.ranks[i] = max(u.ranks[i], denseRank(value, i))
	}
	return nil
}

// Value returns the union as a value. That is sparse if all added values were, and it fits.
func (u *Union) Value() []byte {
	if !u.anyDense {
		w := sparseWriter{out: appendHeader(nil, nil, sparse)}
		for _, rank := range &u.ranks {
			w.add(rank, 1)
		}
		if out := w.finish(); !w.overflow && len(out) <= maxSparseBytes {
			return out
		}
	}
	return u.appendDense(nil, nil)
}

// appendDense appends the union as a dense value. old is as for appendHeader.
func (u *Union) appendDense(dst, old []byte) []byte {
	out := append(appendHeader(dst, old, dense), make([]byte, denseBytes-headerBytes)...)
	for i, rank := range &u.ranks {
		setDenseRank(out[len(dst):], i, rank)
	}
	return out
}

// Count returns the estimate for one value: its cached count, unless that is stale. It fails with ErrFormat or ErrDamaged.
func Count(value []byte) (int64, error) {
	if _, err := isDense(value); err != nil {
		return 0, err
	}
	if n, ok := cachedCount(value); ok {
		return n, nil
	}
	var u Union
	if err := u.Add(value); err != nil {
		return 0, err
	}
	return u.Count(), nil
}

// Count returns the estimated number of distinct elements, by Ertl's improved raw estimator. Here and below, the
// conversions keep the compiler from fusing a multiplication with an addition, so all architectures round alike.
func (u *Union) Count() int64 {
	const m, alpha = registers, 1 / (2 * math.Ln2)
	var histogram [registerMask + 1]float64
	for _, rank := range &u.ranks {
		histogram[rank]++
	}
	z := float64(m * tau(1-histogram[maxRank]/m))
	for rank := maxRank - 1; rank > 0; rank-- {
		z = (z + histogram[rank]) / 2
	}
	z += float64(m * sigma(histogram[0]/m))
	if estimate := math.Round(alpha * m * m / z); estimate < math.MaxInt64 {
		return int64(estimate)
	}
	return math.MaxInt64
}

// sigma is the correction for the share x of registers that are zero. It sums its series until the terms vanish.
func sigma(x float64) float64 {
	if x == 1 {
		return math.Inf(1)
	}
	sum := x
	for weight, before := 1.0, -1.0; sum != before; weight *= 2 {
		x *= x
		before, sum = sum, sum+float64(x*weight)
	}
	return sum
}

// tau is the correction for registers at the highest rank. x is the share of the others.
func tau(x float64) float64 {
	if x == 0 || x == 1 {
		return 0
	}
	sum := 1 - x
	for weight, before := 0.5, -1.0; sum != before; weight /= 2 {
		x = math.Sqrt(x)
		before, sum = sum, sum-float64((1-x)*(1-x)*weight)
	}
	return sum / 3
}
