// Package crowd sends a crowd of visitors over HTTP through a waiting room on three members and three workers, while a
// worker and the leader are killed, or through nginx and HAProxy. It has only tests, which need the build tag proof.
package crowd
