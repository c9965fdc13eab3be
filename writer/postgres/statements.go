package postgres

import (
	"fmt"
	"strings"

	"github.com/spacegrid/spacegrid/internal/connect/pgtable"
)

// statements are the texts of the calls to the writer's own tables.
type statements struct {
	schema                                                                               string
	sink                                                                                 string
	places, placeUnknown, markNew, markRead, markFence, markMove, markBuild, markReplace string
	spaces, spacePut, spaceDrop, spacesDrop, partitionsIn                                string
	stagePut, stageKeys, stageDrop, stagePage, stageWritten                              string
	letters, letterList, letterPut, letterTell, letterDrop, lettersDrop, settle          string
	journal                                                                              string
	absentShared                                                                         string
	positions, position                                                                  string
	contentRead, contentPut, contentOther                                                string
	mappedPut, mappedOwner, mappedLock, mappedDrop, mappedFormer                         string
	marksNew, recorded                                                                   string
	named, held, settled, contested                                                      string
	elements                                                                             elementStatements
	ordered                                                                              orderedStatements
	shared                                                                               sharedStatements
}

// selectPosition reads what scanPosition takes. A replacement that is not at its end leaves
// an empty digest.
const selectPosition = `SELECT w.partition, w.history, w.epoch, w.seq, w.clock, coalesce(c.digest = '', false)
	FROM {schema}.watermark w LEFT JOIN {schema}.content c USING (sink, partition) WHERE w.sink = {sink} AND w.history <> ''`

func newStatements(schema string, sink int16) statements {
	fill := strings.NewReplacer("{schema}", schema, "{sink}", fmt.Sprintf("%d::smallint", sink)).Replace
	return statements{
		schema: schema, sink: fill("{sink}"), elements: newElementStatements(fill), ordered: newOrderedStatements(fill), shared: newSharedStatements(fill),
		places: fill("SELECT DISTINCT name, relation FROM {schema}.space WHERE sink = {sink}"),
		placeUnknown: fill(`SELECT to_regclass($1) IS NOT NULL AND NOT EXISTS (
			SELECT FROM {schema}.mapped WHERE relation = to_regclass($1))`),
		markNew: fill(`INSERT INTO {schema}.watermark VALUES ({sink}, $1, '', 0, 0, 0, 0, '', 0, 0) ON CONFLICT DO NOTHING`),
		marksNew: fill(`INSERT INTO {schema}.watermark SELECT {sink}, p, '', 0, 0, 0, 0, '', 0, 0 FROM unnest($1::smallint[]) p ORDER BY p
			ON CONFLICT DO NOTHING`),
		recorded: fill(`SELECT p, (SELECT digest FROM {schema}.content WHERE sink = {sink} AND partition = p),
			EXISTS (SELECT FROM {schema}.dead_letter WHERE sink = {sink} AND partition = p) FROM unnest($1::smallint[]) p`),
		markRead: fill(`SELECT partition, history, epoch, seq, clock, build, build_history, build_epoch, settled FROM {schema}.watermark
			WHERE sink = {sink} AND partition = ANY ($1) ORDER BY partition FOR NO KEY UPDATE`),
		markFence: fill(`UPDATE {schema}.watermark SET history = $2, epoch = $3 WHERE sink = {sink} AND partition = $1`),
		markMove: fill(`UPDATE {schema}.watermark w SET epoch = x.epoch, seq = x.seq, clock = x.clock
			FROM unnest($1::smallint[], $2::bytea[], $3::bigint[], $4::bigint[], $5::bigint[]) AS x(partition, history, epoch, seq, clock)
			WHERE w.sink = {sink} AND w.partition = x.partition AND w.history = x.history AND w.epoch <= x.epoch
				AND NOT EXISTS (SELECT FROM {schema}.content c WHERE c.sink = {sink} AND c.partition = w.partition AND c.digest <> $6)`),
		markBuild: fill(`UPDATE {schema}.watermark SET build = $2, build_history = $3, build_epoch = $4 WHERE sink = {sink} AND partition = $1`),
		markReplace: fill(`UPDATE {schema}.watermark SET history = $2, epoch = $3, seq = $4, clock = $5, build_history = '', build_epoch = 0, settled = $6
			WHERE sink = {sink} AND partition = $1`),
		spaces: fill(`SELECT partition, id, name, relation, definition FROM {schema}.space WHERE sink = {sink} AND partition = ANY ($1) ORDER BY partition, id`),
		spacePut: fill(`INSERT INTO {schema}.space (sink, partition, id, name, relation, definition) VALUES ({sink}, $1, $2, $3, $4, $5)
			ON CONFLICT (sink, partition, id) DO UPDATE SET name = EXCLUDED.name, relation = EXCLUDED.relation, definition = EXCLUDED.definition`),
		spaceDrop:    fill(`DELETE FROM {schema}.space WHERE sink = {sink} AND partition = $1 AND id = $2`),
		spacesDrop:   fill(`DELETE FROM {schema}.space WHERE sink = {sink} AND partition = $1`),
		partitionsIn: fill(`SELECT coalesce(string_agg(DISTINCT partition::text, ', '), '') FROM {schema}.space WHERE sink = {sink} AND relation = $1`),
		stagePut: fill(`INSERT INTO {schema}.stage (sink, partition, build, space, key, entry)
			SELECT {sink}, $1, $2, $3, x.* FROM unnest($4::bytea[], $5::bytea[]) AS x
			ON CONFLICT (sink, partition, build, space, key) DO UPDATE SET entry = EXCLUDED.entry`),
		stageKeys: fill(`SELECT key FROM {schema}.stage WHERE sink = {sink} AND partition = $1 AND build = $2 AND space = $3`),
		stageDrop: fill(`DELETE FROM {schema}.stage WHERE sink = {sink} AND (partition = $1::smallint OR partition = -3 AND space = $1)`),
		stagePage: fill(`SELECT space, key, entry, ctid::text FROM {schema}.stage WHERE sink = {sink} AND partition = $1 AND build = $2
			AND (space, key) > ($3, $4) ORDER BY space, key LIMIT $5`),
		stageWritten: fill(`DELETE FROM {schema}.stage WHERE ctid = ANY ($1::text[]::tid[])`),
		positions:    fill(selectPosition + ` ORDER BY w.partition`),
		position:     fill(selectPosition + ` AND w.partition = $1`),
		absentShared: fill(`DELETE FROM {schema}.entry t WHERE t.sink = {sink} AND t.partition = $1 AND (t.space <> ALL ($3) OR NOT EXISTS (
			SELECT FROM {schema}.stage s WHERE s.sink = {sink} AND s.partition = $1 AND s.build = $2 AND s.space = t.space AND s.key = t.key))`),
		contentRead: fill(`SELECT digest FROM {schema}.content WHERE sink = {sink} AND partition = $1`),
		contentPut: fill(`INSERT INTO {schema}.content (sink, partition, digest) VALUES ({sink}, $1, $2)
			ON CONFLICT (sink, partition) DO UPDATE SET digest = EXCLUDED.digest`),
		contentOther: fill(`SELECT count(*) FROM {schema}.content WHERE sink = {sink} AND digest <> $1`),
		mappedPut: fill(`INSERT INTO {schema}.mapped (relation, sink, space, partition_column, name)
			SELECT c.oid, {sink}, $2, $3, c.qualified FROM ` + pgtable.NamedRelations + ` c
			WHERE c.oid = $1 ON CONFLICT (relation) DO UPDATE SET
				sink = EXCLUDED.sink, space = EXCLUDED.space, partition_column = EXCLUDED.partition_column, name = EXCLUDED.name`),
		// A row whose table has another name now tells nothing: a copy of the database that
		// was restored gives the numbers to other tables, and who renames one takes it away.
		mappedOwner: fill(`SELECT s.name, m.space, m.relation FROM {schema}.mapped m JOIN {schema}.sink s ON s.id = m.sink
				JOIN ` + pgtable.NamedRelations + ` c ON c.oid = m.relation
			WHERE m.relation = ANY ($1) AND m.sink <> {sink} AND m.name = c.qualified ORDER BY m.relation LIMIT 1`),
		mappedLock: fill(`SELECT FROM {schema}.mapped WHERE sink = {sink} AND relation <> ALL ($1) ORDER BY relation FOR UPDATE`),
		// A table is in use as long as a partition was not written under the present settings.
		mappedDrop: fill(`DELETE FROM {schema}.mapped WHERE sink = {sink} AND relation <> ALL ($1) AND NOT EXISTS (
			SELECT FROM {schema}.watermark w LEFT JOIN {schema}.content c USING (sink, partition)
			WHERE w.sink = {sink} AND w.history <> '' AND c.digest IS DISTINCT FROM $2)`),
		// A table that has lost its partition column has no rows that could be told from others.
		mappedFormer: fill(`SELECT m.relation, m.name, m.partition_column, ` + pgtable.HasColumn("c.oid", "$2") + `
			FROM {schema}.mapped m JOIN ` + pgtable.NamedRelations + ` c ON c.oid = m.relation
			WHERE m.sink = {sink} AND m.relation <> ALL ($1) AND m.name = c.qualified AND ` + pgtable.HasColumn("c.oid", "m.partition_column") + `
			ORDER BY m.relation`),
		named: fill(`SELECT EXISTS (SELECT FROM {schema}.sink WHERE id = {sink} AND name = $1)`),
		held: fill(`SELECT space, key, min(seq), count(*) FILTER (WHERE NOT parked), count(*) FILTER (WHERE parked)
			FROM {schema}.dead_letter WHERE sink = {sink} AND partition = $1 GROUP BY space, key`),
		settled: fill(`SELECT coalesce(sum(settled), 0)::bigint FROM {schema}.watermark WHERE sink = {sink}`),
		// Partitions with a letter of some reason, as far as all their letters fit a number and a size.
		contested: fill(`SELECT partition FROM (
				SELECT partition, sum(count(*)) OVER w AS letters, sum(sum(length(change))) OVER w AS bytes FROM {schema}.dead_letter
				WHERE sink = {sink} GROUP BY partition HAVING bool_or(NOT parked AND reason LIKE $1) WINDOW w AS (ORDER BY count(*), partition)
			) x WHERE letters <= $2 AND bytes <= $3 ORDER BY partition`),
		letters: fill(`SELECT seq, parked, reason, change, at FROM {schema}.dead_letter WHERE sink = {sink} AND partition = $1 ORDER BY seq`),
		letterList: fill(`SELECT partition, seq, parked, reason, change, at FROM {schema}.dead_letter
			WHERE sink = {sink} AND (partition, seq) > ($1, $2) ORDER BY partition, seq LIMIT $3`),
		letterPut: fill(`INSERT INTO {schema}.dead_letter (sink, partition, seq, parked, reason, space, key, change, at)
			VALUES ({sink}, $1, $2, $3, $4, $5, $6, $7, $8)`),
		letterTell:  fill(`UPDATE {schema}.dead_letter SET parked = false, reason = $3 WHERE sink = {sink} AND partition = $1 AND seq = $2`),
		letterDrop:  fill(`DELETE FROM {schema}.dead_letter WHERE sink = {sink} AND partition = $1 AND seq = ANY ($2)`),
		lettersDrop: fill(`DELETE FROM {schema}.dead_letter WHERE sink = {sink} AND partition = $1`),
		settle:      fill(`UPDATE {schema}.watermark SET settled = settled + 1 WHERE sink = {sink} AND partition = $1`),
		journal: fill(`INSERT INTO {schema}.journal (sink, partition, history, seq, op, space, key, value)
			SELECT {sink}, x.* FROM unnest($1::smallint[], $2::bytea[], $3::bigint[], $4::smallint[], $5::integer[], $6::bytea[], $7::bytea[]) AS x`),
	}
}
