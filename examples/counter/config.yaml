service:
  name: counter
  domain: examples
  network:
    bind_port: 8096
brokers:
  catalyst:
    url: http://127.0.0.1:2220
