// Package schemas follows a user who has a large database: it loads each schema of a folder into PostgreSQL, and takes it through
// spacegrid new and a deployment, or through a reader's plan. It reports how many constraints the grid checks itself.
//
// The schemas of other projects are not part of this one. Any files NAME.sql that psql loads into an empty database will do,
// such as those of pg_dump --schema-only. testdata/awkward.sql is always among them.
package schemas
