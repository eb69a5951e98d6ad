# All keys: man draft-blueprint. After a change:
#   draft-blueprint --config /etc/draft/blueprint.yaml --check-config && systemctl restart draft-blueprint
service:
  env: production
  data_directory: /var/lib/draft/blueprint
  network:
    # Any other address needs TLS.
    bind_address: 127.0.0.1
    # Operators on this machine: root and the user draft (owner), or every program, a proxy too (always).
    operator_loopback: owner
