dsn: env:DSN
mappings:
  - space: seats
    table: seats
    columns:
      - {name: key, type: text, from: $key}
      - {name: show, type: text}
      - {name: number, type: integer}
      - {name: state, type: text}
      - {name: order_id, type: text, from: order}
