settings:
  log.retention.ms: 14d

topics:
  orders:
    partitions: 3
    replicas: 3
    settings:
      retention.ms: 7d
      retention.bytes: 1GiB
      min.insync.replicas: 2
    records:
      - key: 007
        value: {id: 7, state: paid, note: "<für Zoë>"}
        headers: {source: web}
  prices:
    settings:
      cleanup.policy: compact
    records: prices.jsonl
  payments:
    settings:
      remote.storage.enable: true
      local.retention.ms: 1d

groups:
  billing:
    settings:
      share.auto.offset.reset: earliest

schemas:
  payments-value:
    compatibility: FULL
    references: {shop.Money: money}
    schema:
      type: record
      name: Payment
      fields:
        - {name: sum, type: shop.Money}
  money:
    file: money.avsc

acls:
  - {user: billing, allow: Read, topic: orders, group: billing}
  - {user: shop, allow: [Write, Describe], topic: orders}

quotas:
  - {user: billing, consume: 10MB}
