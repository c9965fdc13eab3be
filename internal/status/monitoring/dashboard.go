package monitoring

import "encoding/json"

// The size of a panel, in Grafana's grid of 24 columns.
const panelWidth, panelHeight = 6, 8

type object = map[string]any

// Dashboard returns the dashboard, in the JSON that Grafana imports.
func Dashboard() []byte {
	source := object{"type": "prometheus", "uid": "${source}"}
	var panels []object
	add := func(panel object, x, y, w, h int) {
		panel["id"], panel["gridPos"] = len(panels)+1, object{"x": x, "y": y, "w": w, "h": h}
		panels = append(panels, panel)
	}
	row, x, y := "", 0, -panelHeight
	for _, s := range Signals() {
		if s.Row != row {
			row, x, y = s.Row, 0, y+panelHeight+1
			add(object{"type": "row", "title": row, "collapsed": false, "panels": []object{}}, 0, y-1, 24, 1)
		}
		add(object{
			"type": "timeseries", "title": s.Title, "datasource": source,
			"targets":     []object{{"refId": "A", "expr": expand(s.Query, `job="$job"`, "$__rate_interval"), "legendFormat": s.Legend}},
			"fieldConfig": object{"defaults": object{"unit": s.Unit, "min": 0, "custom": object{"fillOpacity": 10}}, "overrides": []object{}},
		}, x, y, panelWidth, panelHeight)
		x += panelWidth
	}
	return encode(object{
		"uid": "spacegrid", "title": "Spacegrid", "schemaVersion": 39, "refresh": "30s", "graphTooltip": 1,
		"time": object{"from": "now-1h", "to": "now"}, "panels": panels,
		"templating": object{"list": []object{
			{"name": "source", "label": "Prometheus", "type": "datasource", "query": "prometheus"},
			{"name": "job", "label": "Cluster", "type": "query", "datasource": source, "query": "label_values(spacegrid_build_info, job)", "refresh": 2},
		}},
	})
}

func encode(o object) []byte {
	b, err := json.MarshalIndent(o, "", " ")
	if err != nil {
		panic("monitoring: " + err.Error()) // there is nothing but text and numbers in it
	}
	return append(b, '\n')
}
