settings:
  client.scheduling.enable: false
