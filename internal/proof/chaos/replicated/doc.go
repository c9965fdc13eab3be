// Package replicated tests views and eventual spaces against three member processes of a secured
// grid, which are frozen, killed and cut apart. It has only tests, under the build tag proof. They
// run in a short form by default, and at full length with -replicated.long.
package replicated
