dsn: env:DSN
mappings:
  - space: bids
    table: bids
    columns:
      - {name: key, type: text, from: $key}
      - {name: lot, type: text}
      - {name: number, type: integer}
      - {name: bidder, type: text}
      - {name: price, type: bigint}
