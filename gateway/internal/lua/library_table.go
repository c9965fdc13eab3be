package lua

func tableLibrary() *Table {
	return NewLibrary(map[string]Native{
		"concat": tableConcat, "insert": tableInsert, "remove": tableRemove, "sort": tableSort, "maxn": tableMaxn,
		"foreach": tableForeach, "foreachi": tableForeachi,
		"getn": func(s *State, args []Value) []Value { return s.Return(Number(s.tableArg(args).length())) },
	})
}

func tableConcat(s *State, args []Value) []Value {
	separator := ""
	if at(args, 1) != nil {
		separator = s.stringArg(args, 1)
	}
	t, b := s.tableArg(args), builder{s: s}
	for i, last := s.optionalIntArg(args, 2, 1), s.optionalIntArg(args, 3, t.length()); i <= last; i++ {
		s.Step(formatSteps)
		text, ok := Text(t.At(i))
		if !ok {
			s.Errorf("invalid value (%s) at index %d in table for 'concat'", typeOf(t.At(i)), i)
		}
		if b.add(text); i < last {
			b.add(separator)
		}
	}
	return b.result()
}

func tableInsert(s *State, args []Value) []Value {
	t := s.tableArg(args)
	end := t.length() + 1
	switch len(args) {
	case 2:
		s.Set(t, Number(end), args[1])
	case 3:
		i := s.intArg(args, 1)
		if i >= 1 && i < end {
			s.Set(t, Number(end), t.At(end-1))
			s.Step((end - i) / 16)
			copy(t.list[i:end], t.list[i-1:])
		} else {
			for ; end > i; end-- {
				s.Step(callSteps)
				s.Set(t, Number(end), t.At(end-1))
			}
		}
		s.Set(t, Number(i), args[2])
	default:
		s.Errorf("wrong number of arguments to 'insert'")
	}
	return nil
}

func tableRemove(s *State, args []Value) []Value {
	t := s.tableArg(args) // a read-only table has no list
	last := t.length()
	i := s.optionalIntArg(args, 1, last)
	if i < 1 || i > last {
		return nil
	}
	s.Step((last - i) / 16)
	removed := t.list[i-1]
	copy(t.list[i-1:], t.list[i:last])
	t.list[last-1] = nil
	return s.Return(removed)
}

func tableMaxn(s *State, args []Value) []Value {
	var largest Number
	for key := range s.Pairs(s.tableArg(args)) {
		if n, ok := key.(Number); ok {
			largest = max(largest, n)
		}
	}
	return s.Return(largest)
}

func (s *State) functionArg(args []Value, i int) *Function {
	f, ok := at(args, i).(*Function)
	if !ok {
		s.argTypeError(args, i, "function")
	}
	return f
}

func tableForeach(s *State, args []Value) []Value {
	t, visit := s.tableArg(args), s.functionArg(args, 1)
	for key, v := range s.Pairs(t) {
		if result := s.callFirst(visit, key, v); result != nil {
			return s.Return(result)
		}
	}
	return nil
}

func tableForeachi(s *State, args []Value) []Value {
	t, visit := s.tableArg(args), s.functionArg(args, 1)
	for i := range t.length() {
		if result := s.callFirst(visit, Number(i+1), t.At(i+1)); result != nil {
			return s.Return(result)
		}
	}
	return nil
}

func tableSort(s *State, args []Value) []Value {
	q := sorter{s: s, t: s.tableArg(args)}
	if at(args, 1) != nil {
		q.order = s.functionArg(args, 1)
	}
	q.sort(1, q.t.length())
	return nil
}

// sorter is a quicksort with the median of three as its pivot. It is not stable, but leaves equal elements
// in the same order as Lua does, which scripts may depend on by accident.
type sorter struct {
	s     *State
	t     *Table
	order *Function // nil: the operator <
}

func (q sorter) less(a, b Value) bool {
	if q.s.Step(2); q.order != nil {
		return truthy(q.s.callFirst(q.order, a, b))
	}
	return q.s.less(position{}, a, b, false)
}

func (q sorter) swap(i, j int) {
	a, b := q.t.At(i), q.t.At(j)
	q.s.Set(q.t, Number(i), b)
	q.s.Set(q.t, Number(j), a)
}

// orderPair swaps two elements if they are out of order, and reports whether it did.
func (q sorter) orderPair(i, j int) bool {
	wrong := q.less(q.t.At(j), q.t.At(i))
	if wrong {
		q.swap(i, j)
	}
	return wrong
}

// sort recurses into the smaller part only, so its depth is logarithmic.
func (q sorter) sort(low, high int) {
	for low < high {
		if q.orderPair(low, high); high-low == 1 {
			return
		}
		middle := (low + high) / 2
		if !q.orderPair(low, middle) {
			q.orderPair(middle, high)
		}
		if high-low == 2 {
			return
		}
		if split := q.partition(low, middle, high); split-low < high-split {
			q.sort(low, split-1)
			low = split + 1
		} else {
			q.sort(split+1, high)
			high = split - 1
		}
	}
}

// partition moves the elements to either side of the one at middle, and returns its final index.
func (q sorter) partition(low, middle, high int) int {
	pivot := q.t.At(middle)
	q.swap(middle, high-1)
	for i, j := low+1, high-2; ; i, j = i+1, j-1 {
		for ; q.less(q.t.At(i), pivot); i++ {
			q.check(i <= high)
		}
		for ; q.less(pivot, q.t.At(j)); j-- {
			q.check(j >= low)
		}
		if j < i {
			q.swap(high-1, i)
			return i
		}
		q.swap(i, j)
	}
}

func (q sorter) check(inRange bool) {
	if !inRange {
		q.s.Errorf("invalid order function for sorting")
	}
}
