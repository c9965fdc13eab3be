// Package oscar runs a sale in front of the tables of django-oscar, whose ORM goes on selling the same item, while the
// leader and a worker are killed and PostgreSQL stops. It has only tests, which need the build tag proof. They install
// Oscar from PyPI, and so run only in make oscar.
package oscar
