# Each signal goes from the test through Kafka and back to the test. Both Kafka components have their defaults, except
# that the receiver begins at the first record.
receivers:
  otlp:
    protocols:
      http:
        endpoint: ${env:INPUT}
  kafka:
    brokers: ${env:BROKERS}
    initial_offset: earliest

exporters:
  kafka:
    brokers: ${env:BROKERS}
  otlp_http:
    endpoint: ${env:OUTPUT}
    encoding: json
    compression: none

service:
  telemetry:
    metrics:
      level: none
  pipelines:
    logs/in: {receivers: [otlp], exporters: [kafka]}
    logs/out: {receivers: [kafka], exporters: [otlp_http]}
    metrics/in: {receivers: [otlp], exporters: [kafka]}
    metrics/out: {receivers: [kafka], exporters: [otlp_http]}
    traces/in: {receivers: [otlp], exporters: [kafka]}
    traces/out: {receivers: [kafka], exporters: [otlp_http]}
