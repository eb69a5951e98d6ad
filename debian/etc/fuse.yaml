# All keys: man draft-fuse. After a change:
#   draft-fuse --config /etc/draft/fuse.yaml --check-config && systemctl restart draft-fuse
service:
  env: production
  data_directory: /var/lib/draft/fuse
  entrypoint: http://127.0.0.1:2221
  network:
    # Any other address needs TLS.
    bind_address: 127.0.0.1
    # Every program on this machine is an operator. Change this where others can log in.
    operator_loopback: always
