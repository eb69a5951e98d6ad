# All keys: man draft-blueprint. After a change:
#   draft-blueprint --config /etc/draft/blueprint.yaml --check-config && systemctl restart draft-blueprint
service:
  env: production
  data_directory: /var/lib/draft/blueprint
  network:
    # Any other address needs TLS.
    bind_address: 127.0.0.1
    # Every program on this machine is an operator. Change this where others can log in.
    operator_loopback: always
