# All keys: man draft-catalyst. After a change:
#   draft-catalyst --config /etc/draft/catalyst.yaml --check-config && systemctl restart draft-catalyst
service:
  env: production
  data_directory: /var/lib/draft/catalyst
  entrypoint: http://127.0.0.1:2221
  network:
    # Any other address needs TLS.
    bind_address: 127.0.0.1
    # Every program on this machine is an operator. Change this where others can log in.
    operator_loopback: always
