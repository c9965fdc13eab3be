# spacegrid dev --postgres DSN applies this file, and sets DATABASE_URL for the program.
# The sink creates the table orders, and writes every change to it in the background.
# A field reaches the table only if it is in columns. Add a new column to the table too, with ALTER TABLE.
# A reader needs an empty space: to declare one for products here, remove addSampleProducts from main.go.
sinks:
  postgres:
    kind: postgres
    space: [orders]
    config:
      dsn: env:DATABASE_URL
      mappings:
        - space: orders
          table: orders
          columns:
            - {name: id, type: text, from: $key}
            - {name: sku, type: text}
            - {name: count, type: integer}
            - {name: total, type: "numeric(12,2)"}
            - {name: status, type: text}
            - {name: placed, type: timestamptz}
