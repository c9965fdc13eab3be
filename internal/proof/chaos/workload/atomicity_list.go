package workload

import (
	"fmt"
	"slices"
	"strconv"

	"github.com/spacegrid/spacegrid/internal/proof/check"
)

// elementBytes is the size of an element in a list: eight digits and a comma. It is fixed, so
// that the length that APPEND answers with gives the element's position.
const elementBytes = 9

func encodeElement(element int64) string { return fmt.Sprintf("%0*d,", elementBytes-1, element) }

// decodeList returns the elements of a stored list. Bytes that are no element decode as -1,
// which no client appends, so the checker reports them.
func decodeList(value string) []int64 {
	var elements []int64
	for chunk := range slices.Chunk([]byte(value), elementBytes) {
		element, err := strconv.ParseInt(string(chunk[:len(chunk)-1]), 10, 64)
		if err != nil || encodeElement(element) != string(chunk) {
			element = -1
		}
		elements = append(elements, element)
	}
	return elements
}

// succeed records that a step is done and left its list as value.
func (s *ListStep) succeed(value string) {
	s.Outcome = check.Done
	if s.Append == 0 {
		s.Read = decodeList(value)
	} else {
		s.Length = len(value) / elementBytes
	}
}

// answerSteps has answer fill in each step of op, and records the outcome of those that fail. It
// returns the error of the request as a whole: unknown if any step is, refused if all are, and
// otherwise nil.
//
// It works on a copy, because the history keeps the steps as they were sent if a call hangs.
func answerSteps(op *Op, answer func(i int, s *ListStep) error) error {
	op.Steps = slices.Clone(op.Steps)
	var unknown, refused error
	done := false
	for i := range op.Steps {
		s := &op.Steps[i]
		err := answer(i, s)
		switch s.Outcome = outcomeOf(err); s.Outcome {
		case check.Done:
			done = true
		case check.Unknown:
			unknown = err
		case check.Refused:
			refused = err
		}
	}
	if unknown != nil || done {
		return unknown
	}
	return refused
}
