service:
  network:
    bind_port: 8110
    http_port: 8111
secrets:
  main:
    url: "env:WALL_" # WALL_PASSWORD and WALL_COOKIE_KEY
