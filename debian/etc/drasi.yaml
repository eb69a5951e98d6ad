# All keys: man draft-drasi. After a change:
#   draft-drasi --config /etc/draft/drasi.yaml --check-config && systemctl restart draft-drasi
service:
  env: production
  data_directory: /var/lib/draft/drasi
  entrypoint: http://127.0.0.1:2221
  network:
    # Any other address needs TLS.
    bind_address: 127.0.0.1
    # Operators on this machine: root and the user draft (owner), or every program, a proxy too (always).
    operator_loopback: owner
brokers:
  catalyst:
    url: http://127.0.0.1:2220
