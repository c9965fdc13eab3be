package postgres

func (t *tableConfig) validateLocalReads(p *problems) {
	if t.LocalReads && (!t.followed() || t.Load == loadOnMiss) {
		p.addf("table %s: local_reads needs owner: database and load: all", t.Table)
	}
}
