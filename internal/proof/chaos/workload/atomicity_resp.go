package workload

import (
	"context"
	"strconv"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/proof/respclient"
)

// commandsOf returns the command of each step. No step may append to a record.
func commandsOf(steps []ListStep) [][]string {
	commands := make([][]string, len(steps))
	for i, s := range steps {
		switch {
		case isQueue(s.Key) && s.Append != 0:
			commands[i] = []string{"RPUSH", s.Key, encodeElement(s.Append)}
		case isQueue(s.Key):
			commands[i] = []string{"LPOP", s.Key}
		case s.Append != 0:
			commands[i] = []string{"APPEND", s.Key, encodeElement(s.Append)}
		case isRecord(s.Key):
			commands[i] = []string{"HGET", s.Key, recordField}
		default:
			commands[i] = []string{"GET", s.Key}
		}
	}
	return commands
}

// answerFromReply fills in a step from the reply to its command.
func answerFromReply(op *Op, s *ListStep, r *respclient.Reply) error {
	switch {
	case r.Failed():
		return refusalOf(r.Text)
	case s.Append == 0:
		s.Read = decodeList(r.Text)
		return nil
	case isQueue(s.Key): // its length is not the position of the element
		return nil
	}
	length, err := strconv.Atoi(r.Text)
	if err != nil || length <= 0 || length%elementBytes != 0 {
		op.Bad = "APPEND was answered with " + strconv.Quote(r.Text)
		return unknownf("%s", op.Bad)
	}
	s.Length = length / elementBytes
	return nil
}

// answerFromArray fills in the steps from the reply to EXEC or MGET.
func answerFromArray(op *Op, r *respclient.Reply) error {
	if r.Failed() {
		return refusalOf(r.Text)
	}
	if len(r.Items) != len(op.Steps) {
		op.Bad = "the reply has " + strconv.Itoa(len(r.Items)) + " items"
		return unknownf("%s", op.Bad)
	}
	// The array has arrived, so the request is done and each step keeps its own outcome: the
	// checker has to see a transaction whose steps differ.
	_ = answerSteps(op, func(i int, s *ListStep) error { return answerFromReply(op, s, &r.Items[i]) })
	return nil
}

// sendPipeline sends the steps as plain commands, in one write.
func sendPipeline(ctx context.Context, d *doorConn, op *Op) error {
	replies, broken := d.pipeline(ctx, commandsOf(op.Steps)...)
	return answerSteps(op, func(i int, s *ListStep) error {
		if i >= len(replies) {
			return broken
		}
		return answerFromReply(op, s, &replies[i])
	})
}

// sendMGet reads the keys of all steps with one MGET.
func sendMGet(ctx context.Context, d *doorConn, op *Op) error {
	command := []string{"MGET"}
	for _, s := range op.Steps {
		command = append(command, s.Key)
	}
	r, err := d.command(ctx, command...)
	if err != nil {
		return err
	}
	return answerFromArray(op, &r)
}

// sendMulti sends the steps between MULTI and EXEC, in one write.
func sendMulti(ctx context.Context, d *doorConn, op *Op) error {
	commands := append([][]string{{"MULTI"}}, commandsOf(op.Steps)...)
	replies, err := d.pipeline(ctx, append(commands, []string{"EXEC"})...)
	if err != nil {
		return err
	}
	exec := &replies[len(commands)]
	if exec.Null {
		return refusedf("a watched key has changed: %w", grid.ErrConflict)
	}
	return answerFromArray(op, exec)
}

// sendWatchedMulti is sendMulti after a WATCH of the first key, which takes another path in the member.
func sendWatchedMulti(ctx context.Context, d *doorConn, op *Op) error {
	if _, err := d.command(ctx, "WATCH", op.Steps[0].Key); err != nil {
		return refusedf("watch: %w", err)
	}
	return sendMulti(ctx, d, op)
}
