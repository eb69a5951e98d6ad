# All keys: man draft-fuse. After a change:
#   draft-fuse --config /etc/draft/fuse.yaml --check-config && systemctl restart draft-fuse
service:
  env: production
  data_directory: /var/lib/draft/fuse
  entrypoint: http://127.0.0.1:2221
  network:
    # Any other address needs TLS.
    bind_address: 127.0.0.1
    # Operators on this machine: root and the user draft (owner), or every program, a proxy too (always).
    operator_loopback: owner
