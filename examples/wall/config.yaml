service:
  network:
    bind_port: 8110
    http_port: 8111
