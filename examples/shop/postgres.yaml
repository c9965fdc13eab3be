dsn: env:DSN
mappings:
  - space: orders
    table: orders
    columns:
      - {name: key, type: text, from: $key}
      - {name: item, type: bigint}
      - {name: number, type: bigint}
      - {name: buyer, type: text}
      - {name: total, type: "numeric(12,2)"}
