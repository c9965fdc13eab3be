package postgres

// Shared gives the tests of package postgres_test the server that TestMain closes.
var Shared = &shared
