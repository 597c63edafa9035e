topics:
  orders:
    settings:
      retention.ms: 1h
