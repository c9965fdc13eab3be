package respclient

import (
	"bufio"
	"net"
	"strconv"
	"sync"
)

// maxDirectWrite is the largest pipeline, in bytes, that is written before any reply is read. A socket's
// buffer has room for it.
const maxDirectWrite = 4 << 10

// Exchange sends commands in one write and returns their replies, error replies included. in reads
// from conn. After an error, it has closed conn, and returns the replies that arrived.
func Exchange(conn net.Conn, in *bufio.Reader, commands ...[]string) ([]Reply, error) {
	var pipeline []byte
	for _, args := range commands {
		pipeline = AppendCommand(pipeline, args[0], args[1:]...)
	}
	if len(pipeline) > maxDirectWrite {
		// A server may stop reading until its replies are read. If the write fails, so does a read.
		var writer sync.WaitGroup
		defer writer.Wait()
		writer.Go(func() { _, _ = conn.Write(pipeline) })
	} else if _, err := conn.Write(pipeline); err != nil {
		conn.Close()
		return nil, err
	}
	replies := make([]Reply, 0, len(commands))
	for range commands {
		r, err := Read(in)
		if err != nil {
			conn.Close()
			return replies, err
		}
		replies = append(replies, r)
	}
	return replies, nil
}

// AppendCommand appends a command as an array of strings.
func AppendCommand[T string | []byte](dst []byte, name string, args ...T) []byte {
	dst = append(dst, '*')
	dst = strconv.AppendInt(dst, int64(len(args)+1), 10)
	dst = append(dst, "\r\n$"...)
	dst = strconv.AppendInt(dst, int64(len(name)), 10)
	dst = append(dst, "\r\n"...)
	dst = append(dst, name...)
	for _, a := range args {
		dst = append(dst, "\r\n$"...)
		dst = strconv.AppendInt(dst, int64(len(a)), 10)
		dst = append(dst, "\r\n"...)
		dst = append(dst, a...)
	}
	return append(dst, "\r\n"...)
}
