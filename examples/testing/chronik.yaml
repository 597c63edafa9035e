topics:
  orders:
    partitions: 1
  prices:
    settings:
      cleanup.policy: compact
    records:
      - {key: tea, value: {cents: 250}}
      - {key: coffee, value: {cents: 300}}
