# All keys: man draft-draco. After a change:
#   draft-draco --config /etc/draft/draco.yaml --check-config && systemctl restart draft-draco
service:
  env: production
  data_directory: /var/lib/draft/draco
  entrypoint: http://127.0.0.1:2221
  network:
    # Any other address needs TLS.
    bind_address: 127.0.0.1
    # Operators on this machine: root and the user draft (owner), or every program, a proxy too (always).
    operator_loopback: owner
# With draft-catalyst, each change of an execution can be an event:
# brokers: {catalyst: {url: "http://127.0.0.1:2220"}}
